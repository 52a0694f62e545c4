package replica

import (
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

func TestSizeClasses(t *testing.T) {
	for n := 1; n <= MaxBuffer; n += 1 + n/50 {
		class, size := sizeClass(n)
		if again, _ := sizeClass(size); size < n || size > max(n+n/4, 8) || again != class || class+4 >= len(buffers) {
			t.Fatalf("%d bytes have the class %d of %d bytes, which has the class %d", n, class, size, again)
		}
	}
}

// seenBuffers collects the buffers of the messages in a cluster's network.
func seenBuffers(c *cluster) map[*Buffer]bool {
	seen := map[*Buffer]bool{}
	c.drop = func(_, _ record.NodeID, m Message) bool {
		if m.Buffer != nil {
			seen[m.Buffer] = true
		}
		return false
	}
	return seen
}

func TestReplicatedEntriesAreRecycled(t *testing.T) {
	for _, retains := range []bool{false, true} {
		c := newCluster(t, 72, 3)
		l, seen := c.leader(), seenBuffers(c)
		l.machine().retains = retains
		for i := range uint64(10) {
			c.must(l.propose(i+1, 1, 50_000))
		}
		c.converge()
		for b := range seen {
			if held := b.refs.Load() > 0; held != retains {
				t.Errorf("the state machine retains entries: %t, but a buffer has %d references", retains, b.refs.Load())
			}
		}
		if len(seen) == 0 {
			t.Error("no entry was pooled")
		}
	}
}

// The cluster's network fails the test if an entry changes while it is being sent.
func TestASlowNetworkKeepsEntriesAlive(t *testing.T) {
	c := newCluster(t, 73, 3)
	l := c.leader()
	c.delay = func() time.Duration { return time.Duration(c.rng.IntN(40)) * time.Millisecond }
	for i := range uint64(30) {
		c.must(l.propose(3*i+1, 3, 40_000))
	}
	c.converge()
}

// Raft limits the bytes in flight to a follower, but sees only the placeholders of pooled entries.
func TestALaggingFollowerLimitsPooling(t *testing.T) {
	c := newCluster(t, 74, 3)
	l, seen := c.leader(), 0
	c.must(l.propose(1, 1, 100))
	c.converge()
	slow := c.others(l)[0]
	slow.slow = true
	c.drop = func(_, to record.NodeID, m Message) bool {
		if to == slow.id && m.Buffer != nil {
			seen++
		}
		return false
	}
	for i := range uint64(3 * maxPooledLag) {
		c.must(l.propose(i+2, 1, 50_000))
	}
	if seen == 0 || seen > maxPooledLag {
		t.Errorf("%d pooled entries are in flight", seen)
	}
}
