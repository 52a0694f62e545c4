package redis

import (
	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// groupInfo is XINFO's description of a group.
type groupInfo struct {
	redisgroups.GroupInfo
	lag      int64
	lagKnown bool
}

// addPolls raises the times at which a group's consumers were seen to their latest polls at this node.
func (s *session) addPolls(st *stream, g *redisgroups.GroupInfo) {
	if here := s.server.opts.Broker.RedisGroups.Group(st.part, []byte(g.Name)); here != nil {
		for i := range g.Consumers {
			c := &g.Consumers[i]
			c.Seen = max(c.Seen, here.LastPoll(c.Name))
		}
	}
}

// streamInfo is XINFO's description of a stream.
type streamInfo struct {
	redisstream.Ends
	state  redisstream.Stream
	first  id
	groups []groupInfo // by name
	// compacted means that Len and the lags may include records that compaction has removed.
	compacted bool
}

// survey collects a stream's state for XINFO, without the groups that the client may not describe.
// It lists at most the given number of pending entries for each group and each consumer.
func (s *session) survey(st *stream, maxPending int) (*streamInfo, error) {
	info, err := s.inspect(st, redisgroups.Selection{AllGroups: true, Consumers: true, MaxEntries: maxPending, MaxTotal: maxListed})
	if err != nil {
		return nil, err
	}
	x := &streamInfo{Ends: info.Ends, state: info.State}
	for i := range info.Groups {
		if g := &info.Groups[i]; !s.ruleDenies(access.Describe, access.Group, g.Name) {
			s.addPolls(st, g)
			x.groups = append(x.groups, groupInfo{GroupInfo: *g})
		}
	}
	x.first, _, err = s.firstEntry(st, x.Start)
	for i := range x.groups {
		g := &x.groups[i]
		g.lag, g.lagKnown = x.Lag(g.Position, x.first)
	}
	if err == nil {
		err = recount(st, x)
	}
	if err == nil && x.compacted {
		err = s.recountCompactedLag(st, x)
	}
	return x, err
}

// infoStream returns the stream for an XINFO subcommand. If there is none, it writes the error
// reply and ok is false.
func (s *session) infoStream(key []byte) (st *stream, ok bool) {
	st, ok = s.read(key)
	if ok && st == nil {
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
		s.String(g.Name)
		s.number("consumers", int64(len(g.Consumers)))
		s.number("pending", int64(g.Pending))
		g.writePosition(&s.Writer)
	}
}

// writePosition writes how far a group has read.
func (g *groupInfo) writePosition(w *resp.Writer) {
	w.String("last-delivered-id")
	writeID(w, g.Position.ID)
	w.String("entries-read")
	if g.Position.Read < 0 {
		w.Null()
	} else {
		w.Int(g.Position.Read)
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
	x, err := s.inspectGroup(st, args[3], redisgroups.Selection{Consumers: true})
	if err != nil {
		s.groupError(err, args[2], args[3])
		return
	}
	s.addPolls(st, x)
	now := s.server.opts.Clock.Now().UnixMilli()
	s.Array(len(x.Consumers))
	for _, c := range x.Consumers {
		s.Map(4)
		s.String("name")
		s.String(c.Name)
		s.number("pending", int64(c.Pending))
		s.number("idle", max(now-int64(c.Seen), 0))
		inactive := int64(-1)
		if c.Active > 0 {
			inactive = max(now-int64(c.Active), 0)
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
		s.String(g.Name)
		g.writePosition(&s.Writer)
		s.number("pel-count", int64(g.Pending))
		s.number("nacked-count", int64(g.Released))
		s.String("pending")
		s.Array(len(g.Entries))
		for _, p := range g.Entries {
			s.Array(4)
			writeID(&s.Writer, p.ID)
			s.String(p.Owner)
			s.Int(int64(p.Delivered))
			s.Int(p.Count)
		}
		s.String("consumers")
		s.Array(len(g.Consumers))
		for _, c := range g.Consumers {
			s.writeConsumerFull(&c)
		}
	}
}

func (s *session) writeConsumerFull(c *redisgroups.ConsumerInfo) {
	s.Map(5)
	s.String("name")
	s.String(c.Name)
	s.number("seen-time", int64(c.Seen))
	active := int64(c.Active)
	if active == 0 {
		active = -1
	}
	s.number("active-time", active)
	s.number("pel-count", int64(c.Pending))
	s.String("pending")
	s.Array(len(c.Entries))
	for _, p := range c.Entries {
		s.Array(3)
		writeID(&s.Writer, p.ID)
		s.Int(int64(p.Delivered))
		s.Int(p.Count)
	}
}
