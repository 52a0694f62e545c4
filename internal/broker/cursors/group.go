package cursors

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/cursor"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Group is the handle of a group. It stays valid when the group is gone; its operations
// then answer cursor.ErrUnknown. All methods may be called from any goroutine.
type Group struct {
	in        cursor.In
	component *component
	part      *shard.Partition
	position  atomic.Pointer[cursor.Position] // nil once it is gone
	// drained is an offset up to which the entries are handed out, or are none.
	drained atomic.Int64
	desk    desk
	line    line
}

func newGroup(c *component, p *shard.Partition, name string) *Group {
	g := &Group{in: cursor.In{Partition: p.ID(), Group: name}, component: c, part: p}
	g.line.init(c.x.node, p)
	return g
}

// Partition returns the partition that the group reads.
func (g *Group) Partition() *shard.Partition { return g.part }

// end has those who wait learn that the group is gone.
func (g *Group) end() {
	g.position.Store(nil)
	g.line.rouseAll()
}

// desk is where the entries behind a group's position are handed out, one consumer after
// the other.
type desk struct {
	mu sync.Mutex
	// next is the position once the deliveries under way are committed.
	next   cursor.Position
	flying int
}

// Delivery is entries on their way to a consumer.
type Delivery struct {
	Consumer string
	// Most bounds how many they are.
	Most int
	// Settled says that they need not be acknowledged.
	Settled bool
	// Each is given every entry as it is read, to be copied. It returns false if no more
	// are wanted. It is called again from the first one on, after Again, if the group was
	// moved meanwhile.
	Each  func(id record.EntryID, r *record.Record) bool
	Again func()
}

// Deliver gives the next entries to a consumer, and returns how many, once that is
// committed; 0: there are none. It may read the disk. Errors: cursor.ErrUnknown,
// cursor.ErrTooMany, those of reading and of appending.
func (g *Group) Deliver(d *Delivery) (n int, err error) {
	for {
		n, err = g.deliver(d)
		if !errors.Is(err, cursor.ErrMoved) {
			return n, err
		}
		d.Again()
	}
}

func (g *Group) deliver(d *Delivery) (int, error) {
	answer := make(chan error, 1)
	cmd, n, err := g.desk.take(g, d, func(err error) { answer <- err })
	if err != nil || cmd == nil {
		return 0, err
	}
	if err = <-answer; err != nil {
		if at := g.position.Load(); at != nil {
			g.drained.Store(int64(at.Next))
		}
	}
	g.desk.landed(err)
	return n, err
}

// take reads what comes next and proposes to give it to a consumer. Without an entry there
// is no command, and done is not called.
func (k *desk) take(g *Group, d *Delivery, done func(error)) (cmd *cursor.Read, n int, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	at := g.position.Load()
	if at == nil {
		return nil, 0, cursor.ErrUnknown
	}
	if k.flying == 0 {
		k.next = *at
	}
	cmd = &cursor.Read{In: g.in, Consumer: d.Consumer, From: k.next.Next, To: k.next, Settled: d.Settled}
	if n, err = g.read(cmd, d); err != nil || n == 0 {
		return nil, 0, err
	}
	k.next = cmd.To
	k.flying++
	g.component.x.node.Seat(g.part.Shard()).Propose(shard.KindCursor, cmd.AppendTo(nil), func(_ any, err error) { done(err) })
	return cmd, n, nil
}

// landed notes the end of a delivery. After one that failed the others that are under way
// fail, too, and the next begins where the group is.
func (k *desk) landed(err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.flying--; err != nil {
		k.flying = 0
	}
	k.flying = max(k.flying, 0)
}

// read fills a command with the entries that d wants.
func (g *Group) read(cmd *cursor.Read, d *Delivery) (n int, err error) {
	var res shard.Result
	defer res.Release()
	limit, from := g.part.LastStable(), max(cmd.From, g.part.Floor())
	size, more := firstRead, true
	for from < limit && more {
		next, err := g.part.Entries(&res, from, limit, size, func(id record.EntryID, r *record.Record) error {
			if id.Compare(cmd.To.ID) <= 0 { // the group was set to an id that was yet to come
				return nil
			}
			cmd.Note(id, r.Offset)
			g.part.NoteDelivered(r, false)
			n++
			more = d.Each(id, r) && n < min(d.Most, cursor.MaxIDs)
			if !more {
				return record.SkipRest
			}
			return nil
		})
		res.Release()
		switch {
		case errors.Is(err, topic.ErrOffsetOutOfRange) && g.part.Floor() > from:
			from = g.part.Floor()
			continue
		case err != nil:
			return 0, err
		case next <= from && more:
			more = false
		}
		if more {
			from, size = next, min(2*size, mostRead)
		}
	}
	if n == 0 {
		g.drained.Store(int64(limit))
	} else {
		g.drained.Store(int64(cmd.To.Next))
	}
	return n, nil
}

const (
	firstRead = 16 << 10
	mostRead  = 1 << 20
)

// ProposeCursor has a command about a group logged, and hands done what apply has made of it;
// see the commands of package cursor for results and errors.
func (x *Cursors) ProposeCursor(p *shard.Partition, c cursor.Command, done func(result any, err error)) {
	x.node.Seat(p.Shard()).Propose(shard.KindCursor, c.AppendTo(nil), done)
}

// LookAtCursors calls fn, on the loop of the partition's shard, with its groups and the ends of its
// log. It must not keep any of them. ErrStopped.
func (x *Cursors) LookAtCursors(p *shard.Partition, fn func(groups []*cursor.Group, ends shard.Ends), done func(error)) {
	s := x.node.Shard(p.Shard())
	if s.Closed() {
		done(replica.ErrStopped)
		return
	}
	s.FinishWith(func() {
		here := s.Partition(p.ID())
		if here == nil {
			done(cursor.ErrUnknown)
			return
		}
		c := s.Component(shard.KindCursor).(*component)
		fn(c.state.Groups(p.ID()), shard.EndsOf(here))
		done(nil)
	})
}
