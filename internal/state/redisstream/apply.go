package redisstream

import (
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// Apply carries out a command, or changes nothing and returns why; see Command.
func (s *State) Apply(now record.LogTime, log Log, c Command) (result any, err error) {
	return c.apply(s, now, log)
}

func (x *Create) apply(s *State, now record.LogTime, log Log) (any, error) {
	g := s.Group(x.Partition, x.Group)
	switch {
	case x.Exists && g == nil:
		return nil, ErrUnknown
	case !x.Exists && g != nil:
		return nil, ErrExists
	case !x.Exists:
		if len(s.byPartition[x.Partition]) == MaxGroups {
			return nil, fmt.Errorf("%w groups: a stream has at most %d", ErrTooMany, MaxGroups)
		}
		g = s.add(x.Partition, x.Group)
	}
	g.touch()
	e := log.Ends()
	if x.Exists {
		g.pass(now, log, &e, e.Start)
	}
	g.position = x.At
	if x.End {
		g.position.ID, g.position.Next = e.LastID, e.End
	}
	g.position.Read = max(min(x.At.Read, e.Added), -1)
	g.disregardRemoved(&e)
	g.skipDeleted(now, log, &e)
	return nil, nil
}

func (x *Destroy) apply(s *State, _ record.LogTime, _ Log) (any, error) {
	g := s.Group(x.Partition, x.Group)
	if g == nil {
		return 0, ErrUnknown
	}
	s.remove(g)
	return 1, nil
}

func (x *Join) apply(s *State, now record.LogTime, _ Log) (any, error) {
	g := s.Group(x.Partition, x.Group)
	if g == nil {
		return nil, ErrUnknown
	}
	c := g.byName[x.Consumer]
	switch {
	case x.Leave && c != nil:
		had := c.pendingEntries
		g.leave(c)
		return had, nil
	case x.Leave, c != nil:
		return 0, nil
	}
	_, _, err := s.groupAndConsumer(now, &x.In, x.Consumer)
	return 1, err
}

// groupAndConsumer returns a group and its named consumer, creating the consumer if needed and updating its
// last-seen time. Errors: ErrUnknown, ErrTooMany.
func (s *State) groupAndConsumer(now record.LogTime, in *In, name string) (*Group, *Consumer, error) {
	g := s.Group(in.Partition, in.Group)
	if g == nil {
		return nil, nil, ErrUnknown
	}
	g.touch()
	c := g.byName[name]
	if c != nil {
		g.touchConsumer(c)
		c.seen = now
		return g, c, nil
	}
	if len(g.consumers) == MaxConsumers {
		return nil, nil, fmt.Errorf("%w consumers: a group has at most %d", ErrTooMany, MaxConsumers)
	}
	g.last++
	c = &Consumer{number: g.last, name: name, seen: now}
	g.touchConsumer(c)
	g.consumers, g.byName[name] = append(g.consumers, c), c
	return g, c, nil
}

func (x *Read) apply(s *State, now record.LogTime, log Log) (any, error) {
	if g := s.Group(x.Partition, x.Group); g != nil && g.position.ID.Compare(x.After) < 0 {
		return nil, ErrMoved
	}
	if !x.Settled && s.pendingEntries >= MaxPendingEntries {
		return nil, fmt.Errorf("%w entries are not acknowledged: a shard has room for %d", ErrTooMany, MaxPendingEntries)
	}
	g, c, err := s.groupAndConsumer(now, &x.In, x.Consumer)
	if err != nil {
		return nil, err
	}
	var t Taken
	e := log.Ends()
	for _, r := range x.Entries {
		for i := 0; i < r.N && t.N < x.Most; i++ {
			id, o := record.EntryID{Time: r.ID.Time, Seq: r.ID.Seq + uint64(i)}, r.Offset+record.Offset(i)
			if id.Compare(g.position.ID) <= 0 && !fault.On(fault.DeliverTaken) {
				t.Skipped++
				continue
			}
			t.N++
			g.pass(now, log, &e, o)
			g.position.advance(&e, id, o)
			if !x.Settled {
				g.assign(c, PendingEntry{ID: id, Offset: o, Delivered: now, Count: 1})
				c.active = now
			}
		}
	}
	g.skipDeleted(now, log, &e)
	return t, nil
}

func (x *Ack) apply(s *State, _ record.LogTime, _ Log) (any, error) {
	g := s.Group(x.Partition, x.Group)
	if g == nil {
		return 0, ErrUnknown
	}
	n := 0
	for _, id := range x.IDs {
		if _, ok := g.settle(id); ok {
			n++
		}
	}
	return n, nil
}

// recount returns a delivery count after a command has changed it; see CountUp.
func recount(was, how int64) int64 {
	switch how {
	case CountUp:
		return was + min(1, math.MaxInt64-was)
	case CountSame:
		return was
	case CountDown:
		return max(was-1, 0)
	}
	return how
}

// redeliver assigns a pending entry to a consumer and returns the updated entry.
func (g *Group) redeliver(now record.LogTime, c *Consumer, l PendingEntry, how Redelivery) PendingEntry {
	l.Delivered, l.Count = max(now-record.LogTime(how.Idle), 0), recount(l.Count, how.Count)
	return g.assign(c, l)
}

func (x *Claim) apply(s *State, now record.LogTime, log Log) (any, error) {
	g, c, err := s.groupAndConsumer(now, &x.In, x.Consumer)
	if err != nil {
		return nil, err
	}
	if x.Last.ID.Compare(g.position.ID) > 0 {
		e := log.Ends()
		g.pass(now, log, &e, x.Last.Next)
		g.position.ID, g.position.Next = x.Last.ID, x.Last.Next
		g.skipDeleted(now, log, &e)
	}
	var claimed []PendingEntry
	for _, e := range x.Entries {
		l, pending := g.pendingEntries.get(e.ID)
		if !pending {
			l = PendingEntry{ID: e.ID, Offset: e.Offset, Count: 1}
		}
		switch {
		case !log.Has(l.Offset):
			if pending && l.idle(now, x.MinIdle) {
				g.countTrimmed(now, log, &l)
			}
			g.settle(e.ID)
		case !pending && (!x.Force || s.pendingEntries >= MaxPendingEntries):
		case l.idle(now, x.MinIdle):
			claimed = append(claimed, g.redeliver(now, c, l, x.Redelivery))
			c.active = now
		}
	}
	return claimed, nil
}

// idle reports whether a pending entry is released, or was delivered at least ms milliseconds
// ago.
func (l *PendingEntry) idle(now record.LogTime, ms int64) bool {
	return l.Consumer == 0 || int64(now-l.Delivered) >= ms
}

// sweepLooks is how many pending entries a Sweep scans for each one that it may claim, as in
// Redis.
const sweepLooks = 10

func (x *Sweep) apply(s *State, now record.LogTime, log Log) (any, error) {
	g, c, err := s.groupAndConsumer(now, &x.In, x.Consumer)
	if err != nil {
		return nil, err
	}
	swept, looks := &Swept{}, sweepLooks*x.Most
	for l := range g.pendingEntries.all(Filter{From: x.From}) {
		if looks == 0 || len(swept.Missing)+len(swept.Claimed) == x.Most {
			swept.Next = l.ID
			break
		}
		looks--
		switch {
		case !log.Has(l.Offset):
			swept.Missing = append(swept.Missing, l.ID)
			if l.idle(now, x.MinIdle) {
				g.countTrimmed(now, log, l)
			}
		case l.idle(now, x.MinIdle):
			swept.Claimed = append(swept.Claimed, *l)
		}
	}
	for _, id := range swept.Missing {
		g.settle(id)
	}
	for i, l := range swept.Claimed {
		swept.Claimed[i], c.active = g.redeliver(now, c, l, x.Redelivery), now
	}
	return swept, nil
}

func (x *Repeat) apply(s *State, now record.LogTime, log Log) (any, error) {
	g, c, err := s.groupAndConsumer(now, &x.In, x.Consumer)
	if err != nil {
		return nil, err
	}
	list := g.List(Filter{From: x.After.Next(), Of: c}, x.Most)
	for i, l := range list {
		if log.Has(l.Offset) {
			list[i] = g.redeliver(now, c, l, Redelivery{Count: CountUp})
		} else if g.countTrimmed(now, log, &l) {
			g.repeatedTo = l.Offset + 1
		}
	}
	return list, nil
}

func (x *Reclaim) apply(s *State, now record.LogTime, log Log) (any, error) {
	g, c, err := s.groupAndConsumer(now, &x.In, x.Consumer)
	if err != nil {
		return nil, err
	}
	r := Reclaimed{At: now, PendingEntries: g.pendingEntries.oldest(log, now-record.LogTime(x.MinIdle), max(x.Most, 1))}
	for _, l := range r.PendingEntries {
		g.redeliver(now, c, l, Redelivery{Count: CountUp})
		c.active = now
	}
	return r, nil
}

func (x *Release) apply(s *State, _ record.LogTime, log Log) (any, error) {
	g := s.Group(x.Partition, x.Group)
	if g == nil {
		return 0, ErrUnknown
	}
	g.touch()
	n := 0
	for _, e := range x.Entries {
		l, pending := g.pendingEntries.get(e.ID)
		if !pending {
			if !log.Has(e.Offset) || s.pendingEntries >= MaxPendingEntries {
				continue
			}
			l = PendingEntry{ID: e.ID, Offset: e.Offset}
		}
		l.Delivered, l.Count = 0, recount(l.Count, x.Count)
		g.assign(nil, l)
		n++
	}
	return n, nil
}
