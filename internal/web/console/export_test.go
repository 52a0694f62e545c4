package console

import (
	"net/http"

	"github.com/polylog-mq/polylog/internal/ops"
)

// Manual is a console that samples its graphs only when a test says so.
type Manual struct {
	c       *console
	sampler *ops.Sampler
}

func NewManual(n ops.Node) *Manual { return &Manual{newConsole(n), ops.NewSampler(n)} }

func (m *Manual) Handler() http.Handler { return m.c.handler() }

func (m *Manual) Sample() { m.c.history.look(m.sampler.Take()) }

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

const PageRows = pageRows
