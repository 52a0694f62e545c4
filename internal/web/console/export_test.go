package console

import (
	"net/http"

	"github.com/polylog-mq/polylog/internal/ops"
)

// Manual is a console that samples its graphs only when a test says so.
type Manual struct{ c *console }

func NewManual(n ops.Node) *Manual { return &Manual{newConsole(n)} }

func (m *Manual) Handler() http.Handler { return m.c.handler() }

func (m *Manual) Sample() { m.c.history.look() }

func (m *Manual) AwaitLastJob() {
	m.c.jobs.mu.Lock()
	last := m.c.jobs.all[len(m.c.jobs.all)-1]
	m.c.jobs.mu.Unlock()
	<-last.ended
}

// GuardedRoutes returns the patterns of the routes that require a login. If loggedIn is set, it
// returns only the routes that also require a permission.
func GuardedRoutes(loggedIn bool) (patterns []string) {
	for i := range routes {
		if r := &routes[i]; r.need != nobody && (!loggedIn || r.need != user) {
			patterns = append(patterns, r.pattern)
		}
	}
	return patterns
}

var Forward, Publish = forward, publish

const PageRows = pageRows
