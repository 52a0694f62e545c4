package redis

import (
	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// pending is a pending entry with its consumer's name.
type pending struct {
	redisstream.PendingEntry
	consumer string
}

// listPending returns the first n pending entries that a filter selects, with their consumers.
func listPending(g *redisstream.Group, f redisstream.Filter, n int) []pending {
	entries := g.List(f, n)
	list := make([]pending, len(entries))
	for i := range entries {
		list[i] = pending{entries[i], g.Owner(&entries[i])}
	}
	return list
}

// xpending reports a group's pending entries.
func xpending(s *session, args [][]byte) {
	if len(args) == 3 {
		s.pendingSummary(args)
		return
	}
	at, idle := 3, int64(0)
	if is(args[3], "idle") {
		if len(args) < 5 {
			s.Error(errSyntax)
			return
		}
		var ok bool
		if idle, ok = resp.Int(args[4]); !ok {
			s.Error(errInteger)
			return
		}
		at = 5
	}
	if len(args) < at+3 || len(args) > at+4 {
		s.Error(errSyntax)
		return
	}
	count, ok := resp.Int(args[at+2])
	if !ok {
		s.Error(errInteger)
		return
	}
	var x rangeOf
	if refused := x.parse([][]byte{nil, nil, args[at], args[at+1]}, false); refused != "" {
		s.Error(refused)
		return
	}
	st, ok := s.pendingOf(args[1], args[2])
	if !ok {
		return
	}
	var of []byte
	if len(args) == at+4 {
		of = args[at+3]
	}
	s.pendingList(st, args, &x, of, idle, min(count, maxListed))
}

// pendingList replies with the pending entries in a range. If a consumer name is given, it
// lists only that consumer's entries.
func (s *session) pendingList(st *stream, args [][]byte, x *rangeOf, of []byte, idle, count int64) {
	now := s.server.opts.Clock.Now().UnixMilli()
	var list []pending
	f := redisstream.Filter{From: x.first, To: &x.last}
	if idle > 0 {
		f.Before = record.LogTime(max(now-idle, 0) + 1)
	}
	err := s.lookAtGroup(st, args[2], func(g *redisstream.Group, _ redisstream.Log) {
		if of != nil {
			if f.Of = g.Consumer(string(of)); f.Of == nil {
				return
			}
		}
		list = listPending(g, f, int(count))
	})
	if err != nil {
		s.Error(errorText(err))
		return
	}
	s.Array(len(list))
	for i := range list {
		p := &list[i]
		s.Array(4)
		writeID(&s.Writer, p.ID)
		s.String(p.consumer)
		if p.Consumer == 0 {
			s.Int(-1)
		} else {
			s.Int(max(now-int64(p.Delivered), 0))
		}
		s.Int(p.Count)
	}
}

// pendingSummary replies with the number of pending entries, their id range, and the count per
// consumer.
func (s *session) pendingSummary(args [][]byte) {
	st, ok := s.pendingOf(args[1], args[2])
	if !ok {
		return
	}
	type has struct {
		name string
		n    int
	}
	var total int
	var first, last id
	var holders []has
	err := s.lookAtGroup(st, args[2], func(g *redisstream.Group, _ redisstream.Log) {
		total, first, last = g.Pending(), g.First(), g.Last()
		for _, c := range g.Consumers() {
			if c.Pending() > 0 {
				holders = append(holders, has{c.Name(), c.Pending()})
			}
		}
	})
	if err != nil {
		s.Error(errorText(err))
		return
	}
	s.Array(4)
	s.Int(int64(total))
	if total == 0 {
		s.Null()
		s.Null()
		s.NullArray()
		return
	}
	writeID(&s.Writer, first)
	writeID(&s.Writer, last)
	s.Array(len(holders))
	for _, h := range holders {
		s.Array(2)
		s.String(h.name)
		s.String(formatUint(uint64(h.n)))
	}
}
