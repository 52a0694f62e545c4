package judge

import (
	"fmt"
	"maps"
)

// Account is the server's counters of a queue or topic, as /v1/ has them.
type Account struct {
	Received, Held, Acknowledged int64
	Removed                      []struct {
		Reason, Outcome string
		Messages        int64
	}
}

// fates counts messages by what became of them: "acknowledged", or a reason and its outcome.
type fates map[string]int64

const (
	acknowledged = "acknowledged"
	overLimit    = "delivery_limit dead_lettered"
	unknown      = "unknown "
	mirrored     = "mirrored "
)

func (a *Account) fates() fates {
	f := fates{acknowledged: a.Acknowledged}
	for _, r := range a.Removed {
		f[r.Reason+" "+r.Outcome] += r.Messages
	}
	return f
}

// Accounts compares the server's counters with the ledger, at one checkpoint after another. The zero value is ready.
type Accounts struct {
	// uncounted has, by queue, the fates of the messages that left before the server began to count. The first
	// comparison finds them, and from then on every counter must be exact.
	uncounted map[string]fates
	// moved means that the queues are a mirror's copies.
	moved bool
}

// Move starts the comparison anew at another site, which has not seen how the earlier messages left. Its copy of a
// queue also lacks those that had left before they could be copied.
func (c *Accounts) Move() { *c = Accounts{moved: true} }

// CheckQueue compares the account of a drained queue with what its workers have finished. The workers of the
// queue name+"_failed" have finished its dead letters.
func (c *Accounts) CheckQueue(l *Ledger, name string, a *Account) error {
	if a == nil {
		return fmt.Errorf("the queue %s has no account", name)
	}
	want := fates{acknowledged: int64(len(l.Settled(name))), overLimit: int64(len(l.Settled(name + "_failed")))}
	got := a.fates()
	uncounted := fates{acknowledged: want[acknowledged] - got[acknowledged], overLimit: want[overLimit] - got[overLimit]}
	earlier, compared := c.uncounted[name]
	before := got[unknown]
	explained := uncounted[acknowledged] >= 0 && uncounted[overLimit] >= 0 && uncounted[acknowledged]+uncounted[overLimit] == before
	if c.moved {
		before, explained = before+got[mirrored], true
	}
	if a.Held != 0 || a.Received != got[acknowledged]+got[overLimit]+before || !explained || compared && !maps.Equal(earlier, uncounted) {
		return fmt.Errorf("the queue %s counts %+v; its workers have finished %v, of which %v came before counting", name, *a, want, earlier)
	}
	if c.uncounted == nil {
		c.uncounted = map[string]fates{}
	}
	c.uncounted[name] = uncounted
	return nil
}

// CheckTopic compares the account of a topic that removes nothing with the rows that were read from it.
func CheckTopic(name string, rows []Row, a *Account) error {
	if n := int64(len(rows)); a == nil || a.Received != n || a.Held != n || len(a.Removed) > 0 {
		return fmt.Errorf("the topic %s has %d records, and counts %+v", name, n, a)
	}
	return nil
}
