package redis

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// groupInfo is XINFO's description of a group.
type groupInfo struct {
	name      string
	position  redisstream.Position
	pending   int
	consumers []consumerInfo
	entries   []pending // the first pending entries, if requested
	released  int
	lag       int64
	lagKnown  bool
}

// consumerInfo is XINFO's description of a consumer.
type consumerInfo struct {
	name         string
	pending      int
	seen, active record.LogTime
	entries      []pending
}

// describe copies a group's state for XINFO, with at most the given number of pending entries
// for the group and for each consumer. The last parameter points to the total number of entries
// that may still be listed, and is decremented.
func (s *session) describe(st *stream, g *redisstream.Group, maxPending int, left *int) groupInfo {
	list := func(of *redisstream.Consumer) []pending {
		some := listPending(g, redisstream.Filter{Of: of}, min(maxPending, *left))
		*left -= len(some)
		return some
	}
	x := groupInfo{name: g.Name(), position: g.Position(), pending: g.Pending(), released: g.Released(), entries: list(nil)}
	here := s.server.opts.Broker.RedisGroups.Group(st.part, []byte(x.name))
	for _, c := range g.Consumers() {
		x.consumers = append(x.consumers, consumerInfo{c.Name(), c.Pending(), max(c.Seen(), here.LastPoll(c.Name())), c.Active(), list(c)})
	}
	return x
}

// streamInfo is XINFO's description of a stream.
type streamInfo struct {
	redisstream.Ends
	state  redisstream.Stream
	first  id
	groups []groupInfo // by name
}

// survey collects a stream's state for XINFO, without the groups that the client may not describe.
// See session.describe for the limit on pending entries.
func (s *session) survey(st *stream, maxPending int) (*streamInfo, error) {
	x, left := &streamInfo{}, maxListed
	err := s.look(st, func(v redisgroups.View) {
		x.Ends, x.state = v.Log.Ends(), v.State.Stream(st.part.ID())
		for _, g := range v.State.Groups(st.part.ID()) {
			x.groups = append(x.groups, s.describe(st, g, maxPending, &left))
		}
	})
	x.groups = slices.DeleteFunc(x.groups, func(g groupInfo) bool { return s.ruleDenies(access.Describe, access.Group, g.name) })
	if err == nil {
		x.first, _, err = s.firstEntry(st, x.Start)
	}
	for i := range x.groups {
		g := &x.groups[i]
		g.lag, g.lagKnown = x.Lag(g.position, x.first)
	}
	if err == nil {
		err = recount(st, x)
	}
	return x, err
}

// infoStream returns the stream for an XINFO subcommand. If there is none, it writes the error
// reply and ok is false.
func (s *session) infoStream(key []byte) (st *stream, ok bool) {
	if st, ok = s.read(key); ok && st == nil {
		s.Error(errNoKey)
		return nil, false
	}
	return st, ok
}

// xinfoGroups describes the groups of a stream.
func xinfoGroups(s *session, args [][]byte) {
	st, ok := s.infoStream(args[2])
	if !ok {
		return
	}
	x, err := s.survey(st, 0)
	if s.failed(err) {
		return
	}
	list := x.groups
	s.Array(len(list))
	for i := range list {
		g := &list[i]
		s.Map(6)
		s.String("name")
		s.String(g.name)
		s.number("consumers", int64(len(g.consumers)))
		s.number("pending", int64(g.pending))
		g.writePosition(&s.Writer)
	}
}

// writePosition writes how far a group has read.
func (g *groupInfo) writePosition(w *resp.Writer) {
	w.String("last-delivered-id")
	writeID(w, g.position.ID)
	w.String("entries-read")
	if g.position.Read < 0 {
		w.Null()
	} else {
		w.Int(g.position.Read)
	}
	w.String("lag")
	if g.lagKnown {
		w.Int(g.lag)
	} else {
		w.Null()
	}
}

// xinfoConsumers describes the consumers of a group.
func xinfoConsumers(s *session, args [][]byte) {
	st, ok := s.infoStream(args[2])
	if !ok {
		return
	}
	var x groupInfo
	if err := s.lookAtGroup(st, args[3], func(g *redisstream.Group, _ redisstream.Log) { x = s.describe(st, g, 0, new(int)) }); err != nil {
		s.groupError(err, args[2], args[3])
		return
	}
	now := s.server.opts.Clock.Now().UnixMilli()
	s.Array(len(x.consumers))
	for _, c := range x.consumers {
		s.Map(4)
		s.String("name")
		s.String(c.name)
		s.number("pending", int64(c.pending))
		s.number("idle", max(now-int64(c.seen), 0))
		inactive := int64(-1)
		if c.active > 0 {
			inactive = max(now-int64(c.active), 0)
		}
		s.number("inactive", inactive)
	}
}

// writeGroupsFull writes the groups as XINFO STREAM FULL does.
func (s *session) writeGroupsFull(list []groupInfo) {
	s.Array(len(list))
	for i := range list {
		g := &list[i]
		s.Map(8)
		s.String("name")
		s.String(g.name)
		g.writePosition(&s.Writer)
		s.number("pel-count", int64(g.pending))
		s.number("nacked-count", int64(g.released))
		s.String("pending")
		s.Array(len(g.entries))
		for _, p := range g.entries {
			s.Array(4)
			writeID(&s.Writer, p.ID)
			s.String(p.consumer)
			s.Int(int64(p.Delivered))
			s.Int(p.Count)
		}
		s.String("consumers")
		s.Array(len(g.consumers))
		for _, c := range g.consumers {
			s.writeConsumerFull(&c)
		}
	}
}

func (s *session) writeConsumerFull(c *consumerInfo) {
	s.Map(5)
	s.String("name")
	s.String(c.name)
	s.number("seen-time", int64(c.seen))
	active := int64(c.active)
	if active == 0 {
		active = -1
	}
	s.number("active-time", active)
	s.number("pel-count", int64(c.pending))
	s.String("pending")
	s.Array(len(c.entries))
	for _, p := range c.entries {
		s.Array(3)
		writeID(&s.Writer, p.ID)
		s.Int(int64(p.Delivered))
		s.Int(p.Count)
	}
}
