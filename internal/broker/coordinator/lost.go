package coordinator

import (
	"sync"
	"time"
)

// maxLost is how many expired members are remembered.
const maxLost = 256

// lost remembers members whose sessions timed out, to explain rebalances to operators.
type lost struct {
	mu      sync.Mutex
	members [maxLost]string // a ring
	after   [maxLost]time.Duration
	next    int
}

func (l *lost) add(member string, after time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.members[l.next], l.after[l.next] = member, after
	l.next = (l.next + 1) % maxLost
}

// Lost returns the timeout after which a member was expelled, or 0 if it left in
// another way. Only recent members of this node's groups are remembered.
func (co *Coordinator) Lost(member string) time.Duration {
	l := &co.lost
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.members {
		if l.members[i] == member && member != "" {
			return l.after[i]
		}
	}
	return 0
}
