// Package unroutable counts the published messages that no queue has received, for each exchange.
// Such a message reaches no log, so each node counts in memory and logs its increments from time to
// time, in one [Add]. It also carries the time of a FIFO topic's latest message out of order.
// The formats are in docs/format/unroutable.md.
package unroutable

import (
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// Outcome says what became of an unroutable message.
type Outcome uint8

// The outcomes.
const (
	Dropped     Outcome = iota // it matched no binding, and the publisher was not told
	Returned                   // it was mandatory, and went back to the publisher
	Filtered                   // the filter policies of all subscriptions have rejected it
	Undelivered                // it matched an SNS subscription without a queue; other queues may have it
	Outcomes    = iota
)

// String returns the outcome's name in metrics.
func (o Outcome) String() string {
	return [Outcomes]string{"dropped", "returned", "filtered", "undelivered"}[o]
}

// Exchange identifies an exchange by its id, which is never reused. A default exchange has no id,
// and borrows that of another predeclared exchange of its tenant.
type Exchange struct {
	ID      uint64
	Default bool
}

// Counts are the unroutable messages of one exchange.
type Counts struct {
	Messages [Outcomes]int64
	// Key is the routing key of the latest one, and Time its time in ms since the Unix epoch.
	Key  string
	Time int64
	// UndeliveredAt is the time of the latest one that was Undelivered, or 0.
	UndeliveredAt int64
	// OvertakenAt is when a FIFO topic's message last reached a queue after a later one of its group, or 0.
	OvertakenAt int64
}

// Add adds other counts, which may be zero.
func (c *Counts) Add(other Counts) {
	for o, n := range other.Messages {
		c.Messages[o] += n
	}
	c.UndeliveredAt, c.OvertakenAt = max(c.UndeliveredAt, other.UndeliveredAt), max(c.OvertakenAt, other.OvertakenAt)
	if other.Time != 0 && other.Time >= c.Time {
		c.Key, c.Time = other.Key, other.Time
	}
}

// Increment is what a node has counted for an exchange since its previous Add.
type Increment struct {
	Exchange
	Counts
}

// Add is the only command. A node repeats it until it succeeds, and only then sends its next one.
type Add struct {
	Node record.NodeID
	// Batch is a random number other than 0. A command with the node's previous one changes nothing.
	Batch      uint64
	Increments []Increment
}

// Snapshot is the state at one moment. It is immutable.
type Snapshot struct {
	counts  map[Exchange]Counts
	batches map[record.NodeID]uint64
}

// Of returns the counts of an exchange.
func (s *Snapshot) Of(x Exchange) Counts { return s.counts[x] }

// Includes reports whether a node's latest command has been applied.
func (s *Snapshot) Includes(cmd *Add) bool { return s.batches[cmd.Node] == cmd.Batch }

// State is the state machine. It is not safe for concurrent use.
type State struct {
	snapshot *Snapshot
	pages    *page.Set[pageKey]
}

// New returns an empty state, which has no pages.
func New() *State {
	s := &State{snapshot: &Snapshot{map[Exchange]Counts{}, map[record.NodeID]uint64{}}}
	s.pages = page.New(s.encodePage)
	return s
}

// Snapshot returns the present state, which may be passed to other goroutines.
func (s *State) Snapshot() *Snapshot { return s.snapshot }

// Apply applies a command, and forgets the exchanges for which exists returns false. No message is
// dated after now, so that one wrong clock cannot keep later routing keys from being stored.
func (s *State) Apply(now record.LogTime, cmd *Add, exists func(id uint64) bool) {
	if s.snapshot.Includes(cmd) {
		return
	}
	next := &Snapshot{maps.Clone(s.snapshot.counts), maps.Clone(s.snapshot.batches)}
	page.Touch(s.pages, pageKey{pageNode, uint64(cmd.Node)})
	next.batches[cmd.Node] = cmd.Batch
	for _, x := range cmd.Increments {
		if exists(x.ID) {
			page.Touch(s.pages, x.pageKey())
			c := next.counts[x.Exchange]
			c.Time, x.Time = min(c.Time, int64(now)), min(x.Time, int64(now))
			c.Add(x.Counts)
			c.UndeliveredAt, c.OvertakenAt = min(c.UndeliveredAt, int64(now)), min(c.OvertakenAt, int64(now))
			next.counts[x.Exchange] = c
		}
	}
	for _, x := range slices.SortedFunc(maps.Keys(next.counts), Exchange.Compare) {
		if !exists(x.ID) {
			page.Touch(s.pages, x.pageKey())
			delete(next.counts, x)
		}
	}
	s.snapshot = next
}
