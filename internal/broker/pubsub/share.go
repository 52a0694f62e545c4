package pubsub

import "fmt"

// user identifies the owner of a share. Anonymous clients count as one user.
type user struct{ tenant, name string }

// share is how much of a node's patterns and subscription memory one user holds. A user may take
// more only while it holds less than is free. It therefore gets at most half of what the other
// users leave, and a few users together cannot take everything either.
type share struct {
	user  user
	bytes int
	// patterns counts the user's subscriptions to each pattern.
	patterns map[*entry]int
}

var errPatternShare = fmt.Errorf("%w: a node's clients may have %d different patterns, and one user half of those that the others leave", ErrLimit, maxPatterns)

// cost returns the bytes that a further subscription to an entry is counted as. A compiled pattern
// counts once for each user.
func (s *share) cost(e *entry) int {
	n := len(e.tenant) + len(e.name) + subscriptionOverhead
	if e.kind == Pattern && s.patterns[e] == 0 {
		n += e.pattern.Size()
	}
	return n
}

// charge counts a further subscription to an entry against a user's share, or returns why it does
// not fit. The caller holds h.mu.
func (h *Hub) charge(u user, e *entry) (*share, error) {
	s := h.shares[u]
	if s == nil {
		s = &share{user: u, patterns: map[*entry]int{}}
	}
	cost := s.cost(e)
	switch {
	case e.kind == Pattern && len(e.local) == 0 && len(s.patterns) >= maxPatterns-h.stats.Names[Pattern]:
		return nil, errPatternShare
	case int64(s.bytes+cost) > min(maxTableBytes, h.o.Budget.Limit()/tableDivisor)-int64(h.tableBytes):
		return nil, ErrFull
	case e.kind == Pattern:
		s.patterns[e]++
	}
	h.shares[u] = s
	s.bytes += cost
	h.tableBytes += cost
	return s, nil
}

// refund undoes charge.
func (h *Hub) refund(s *share, e *entry) {
	if e.kind == Pattern {
		s.patterns[e]--
		if s.patterns[e] == 0 {
			delete(s.patterns, e)
		}
	}
	cost := s.cost(e)
	h.tableBytes -= cost
	s.bytes -= cost
	if s.bytes == 0 {
		delete(h.shares, s.user)
	}
}
