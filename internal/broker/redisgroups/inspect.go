package redisgroups

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// Selection says what Inspect describes besides the stream itself. The zero value selects no group.
type Selection struct {
	// AllGroups selects every group of the stream. Otherwise Group, if not nil, selects one.
	AllGroups bool
	Group     *string
	// Consumers asks for GroupInfo's Consumers, Released, First and Last, and Idle for its IdleSince.
	Consumers, Idle bool

	// MaxEntries bounds each list of pending entries, and MaxTotal all of them together.
	MaxEntries, MaxTotal int
	// From, To and Before select a group's pending entries as in redisstream.Filter, and Of, if not
	// nil, those of one consumer.
	From   record.EntryID
	To     *record.EntryID
	Before record.LogTime
	Of     *string
}

// StreamInfo is a copy of a stream's state.
type StreamInfo struct {
	redisstream.Ends
	State  redisstream.Stream
	Groups []GroupInfo // sorted by name
}

// GroupInfo is a copy of a group's state.
type GroupInfo struct {
	Name     string
	Position redisstream.Position
	Missed   redisstream.Missed
	// Pending counts the pending entries, and Released those without a consumer. First and Last are
	// their lowest and highest id.
	Pending, Released int
	First, Last       record.EntryID
	// IdleSince is the result of redisstream.Group.IdleSince, if Reclaimable is set.
	IdleSince   record.LogTime
	Reclaimable bool
	// HasConsumer reports whether the consumer Selection.Of exists.
	HasConsumer bool
	Entries     []PendingEntry
	Consumers   []ConsumerInfo // sorted by name
}

// ConsumerInfo is a copy of a consumer's state; see redisstream.Consumer.
type ConsumerInfo struct {
	Name         string
	Pending      int
	Seen, Active record.LogTime
	Entries      []PendingEntry
}

// PendingEntry is a pending entry with its consumer's name.
type PendingEntry struct {
	redisstream.PendingEntry
	Owner string
}

// Inspect passes done a copy of a stream's state, at any node. done is called as by
// shard.Node.Query. Errors: redisstream.ErrUnknown if the partition is deleted, and those of that method.
func (x *Groups) Inspect(p *shard.Partition, s Selection, done func(*StreamInfo, error)) {
	q := &inspectQuery{id: p.ID(), Selection: s}
	x.node.Query(p.Shard(), q, shard.Recent, func(err error) { done(&q.info, err) })
}

// inspectQuery is Inspect.
type inspectQuery struct {
	id record.PartitionID
	Selection
	info StreamInfo
}

func (q *inspectQuery) Kind() shard.QueryKind { return shard.QueryRedisGroups }

func (q *inspectQuery) Answer(s *shard.Shard, done func(error)) {
	onLoop(s, done, func(c *component) error {
		p := s.Partition(q.id)
		if p == nil {
			return redisstream.ErrUnknown
		}
		log := c.logOf(0, p)
		q.info = StreamInfo{Ends: log.Ends(), State: c.stream(p)}
		if q.AllGroups {
			for _, g := range c.state.Groups(q.id) {
				q.addGroup(g, log)
			}
		} else if q.Group != nil && c.state.Group(q.id, *q.Group) != nil {
			q.addGroup(c.state.Group(q.id, *q.Group), log)
		}
		return nil
	})
}

// onLoop answers a query with a function that runs on the shard's loop.
func onLoop(s *shard.Shard, done func(error), answer func(*component) error) {
	s.AnswerOnLoop(done, func() error { return answer(s.Component(shard.KindRedisStream).(*component)) })
}

func (q *inspectQuery) addGroup(g *redisstream.Group, log redisstream.Log) {
	x := GroupInfo{Name: g.Name(), Position: g.Position(), Missed: g.Missed(), Pending: g.Pending()}
	filter := redisstream.Filter{From: q.From, To: q.To, Before: q.Before}
	if q.Of != nil {
		filter.Of = g.Consumer(*q.Of)
	}
	x.HasConsumer = filter.Of != nil
	if x.HasConsumer || q.Of == nil {
		x.Entries = q.list(g, filter)
	}
	if q.Idle {
		x.IdleSince, x.Reclaimable = g.IdleSince(log)
	}
	if q.Consumers {
		x.Released, x.First, x.Last = g.Released(), g.First(), g.Last()
		for _, c := range g.Consumers() {
			x.Consumers = append(x.Consumers, ConsumerInfo{c.Name(), c.Pending(), c.Seen(), c.Active(), q.list(g, redisstream.Filter{Of: c})})
		}
	}
	q.info.Groups = append(q.info.Groups, x)
}

// list returns the first pending entries that a filter selects, and counts them against MaxTotal.
func (q *inspectQuery) list(g *redisstream.Group, f redisstream.Filter) (list []PendingEntry) {
	n := min(q.MaxEntries, q.MaxTotal)
	if n <= 0 {
		return nil
	}
	for _, e := range g.List(f, n) {
		list = append(list, PendingEntry{e, g.Owner(&e)})
	}
	q.MaxTotal -= len(list)
	return list
}

func (q *inspectQuery) Request(f *codec.Fields) {
	codec.Uint(f, &q.id)
	f.Bool(&q.AllGroups)
	codec.Optional(f, &q.Group, (*codec.Fields).String)
	f.Bool(&q.Consumers)
	f.Bool(&q.Idle)
	codec.Int(f, &q.MaxEntries)
	codec.Int(f, &q.MaxTotal)
	shard.EntryIDField(f, &q.From)
	codec.Optional(f, &q.To, shard.EntryIDField)
	codec.Int(f, &q.Before)
	codec.Optional(f, &q.Of, (*codec.Fields).String)
}

func (q *inspectQuery) Reply(f *codec.Fields) {
	e, s := &q.info.Ends, &q.info.State
	codec.Int(f, &e.Start)
	codec.Int(f, &e.End)
	codec.Int(f, &e.Len)
	codec.Int(f, &e.Added)
	shard.EntryIDField(f, &e.LastID)
	shard.EntryIDField(f, &e.Deleted)
	windowFields(f, &s.Window)
	codec.Int(f, &s.Producers)
	codec.Int(f, &s.Messages)
	codec.Int(f, &s.Added)
	codec.Int(f, &s.Duplicates)
	codec.Int(f, &s.Expires)
	f.Bool(&s.Expired)
	codec.List(f, &q.info.Groups, redisstream.MaxGroups, func(f *codec.Fields, g *GroupInfo) {
		groupFields(f, g)
		codec.Int(f, &g.Missed.Count)
		codec.Int(f, &g.Missed.CountedTo)
		codec.Int(f, &g.Missed.At)
	})
}

func windowFields(f *codec.Fields, w *redisstream.Window) {
	codec.Int(f, &w.Seconds)
	codec.Int(f, &w.Size)
}

func groupFields(f *codec.Fields, g *GroupInfo) {
	f.String(&g.Name)
	shard.EntryIDField(f, &g.Position.ID)
	codec.Int(f, &g.Position.Next)
	codec.Int(f, &g.Position.Read)
	codec.Int(f, &g.Pending)
	codec.Int(f, &g.Released)
	shard.EntryIDField(f, &g.First)
	shard.EntryIDField(f, &g.Last)
	codec.Int(f, &g.IdleSince)
	f.Bool(&g.Reclaimable)
	f.Bool(&g.HasConsumer)
	codec.List(f, &g.Entries, redisstream.MaxPendingEntries, pendingFields)
	codec.List(f, &g.Consumers, redisstream.MaxConsumers, func(f *codec.Fields, c *ConsumerInfo) {
		f.String(&c.Name)
		codec.Int(f, &c.Pending)
		codec.Int(f, &c.Seen)
		codec.Int(f, &c.Active)
		codec.List(f, &c.Entries, redisstream.MaxPendingEntries, pendingFields)
	})
}

func pendingFields(f *codec.Fields, e *PendingEntry) {
	shard.EntryIDField(f, &e.ID)
	codec.Int(f, &e.Offset)
	codec.Int(f, &e.Delivered)
	codec.Int(f, &e.Count)
	codec.Uint(f, &e.Consumer)
	f.String(&e.Owner)
}
