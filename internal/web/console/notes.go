package console

import (
	"crypto/rand"
	"fmt"
	"sync"
)

// note is an action's result, which the next page shows once. The URL carries only its id, so a
// crafted link cannot inject text.
type note struct {
	Text string
	Bad  bool
}

type notes struct {
	mu      sync.Mutex
	waiting map[string]note
	order   []string
}

func (n *notes) add(x note) (id string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.order) == maxNotes {
		delete(n.waiting, n.order[0])
		n.order = n.order[1:]
	}
	id = rand.Text()[:10]
	n.waiting[id], n.order = x, append(n.order, id)
	return id
}

func (n *notes) get(id string) *note {
	n.mu.Lock()
	defer n.mu.Unlock()
	if x, ok := n.waiting[id]; ok {
		return &x
	}
	return nil
}

// redirect sends the browser to a relative address.
func (q *request) redirect(to string) {
	q.w.Header().Set("Location", to)
	q.w.WriteHeader(303)
}

// done completes an action by redirecting to a page that shows its result.
func (q *request) done(page string, pairs []string, format string, args ...any) (*view, error) {
	id := q.c.notes.add(note{Text: fmt.Sprintf(format, args...)})
	q.redirect(q.link(page, append(pairs, "note", id)...))
	return nil, nil
}
