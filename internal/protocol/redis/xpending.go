package redis

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/record"
)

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
		idle, ok = resp.Int(args[4])
		if !ok {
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
	what := redisgroups.Selection{MaxEntries: int(count), MaxTotal: int(count), From: x.first, To: &x.last}
	if idle > 0 {
		what.Before = record.LogTime(max(now-idle, 0) + 1)
	}
	if of != nil {
		what.Of = new(string(of))
	}
	g, err := s.inspectGroup(st, args[2], what)
	if s.failed(err) {
		return
	}
	list := g.Entries
	s.Array(len(list))
	for i := range list {
		p := &list[i]
		s.Array(4)
		writeID(&s.Writer, p.ID)
		s.String(p.Owner)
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
	g, err := s.inspectGroup(st, args[2], redisgroups.Selection{Consumers: true})
	if s.failed(err) {
		return
	}
	s.Array(4)
	s.Int(int64(g.Pending))
	if g.Pending == 0 {
		s.Null()
		s.Null()
		s.NullArray()
		return
	}
	writeID(&s.Writer, g.First)
	writeID(&s.Writer, g.Last)
	holders := slices.DeleteFunc(g.Consumers, func(c redisgroups.ConsumerInfo) bool { return c.Pending == 0 })
	s.Array(len(holders))
	for _, h := range holders {
		s.Array(2)
		s.String(h.Name)
		s.String(formatUint(uint64(h.Pending)))
	}
}
