package redis

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// xclaim transfers pending entries to a consumer.
func xclaim(s *session, args [][]byte) {
	st, ok := s.pendingOf(args[1], args[2])
	if !ok {
		return
	}
	c := &redisstream.Claim{In: in(st, args[2]), Consumer: string(args[3]), Redelivery: redisstream.Redelivery{Count: redisstream.CountUp}}
	var refused string
	c.MinIdle, refused = parseIdle(args[4], "XCLAIM")
	if refused != "" {
		s.Error(refused)
		return
	}
	at := 5
	for ; at < len(args); at++ {
		if _, ok := strictID(args[at]); !ok {
			break
		}
	}
	justID, refused := s.parseClaim(c, args[at:])
	if s.refused(refused) {
		return
	}
	c.Entries, ok = s.parseEntries(st, args[5:at], c.Force)
	if !ok {
		return
	}
	if c.Last.ID != leastID {
		var err error
		c.Last.Next, err = s.seek(st, c.Last.ID.Next())
		if s.failed(err) {
			return
		}
	}
	list, err := propose[[]redisstream.PendingEntry](s, st, c)
	if err != nil {
		s.groupError(err, args[1], args[2])
		return
	}
	s.writeClaimed(st, list, justID)
}

// parseClaim reads the options behind the ids of XCLAIM.
func (s *session) parseClaim(c *redisstream.Claim, args [][]byte) (justID bool, refused string) {
	now := s.server.opts.Clock.Now().UnixMilli()
	for i := 0; i < len(args); i++ {
		more := i+1 < len(args)
		switch opt := args[i]; {
		case is(opt, "force"):
			c.Force = true
		case is(opt, "justid"):
			justID = true
		case more && (is(opt, "idle") || is(opt, "time") || is(opt, "retrycount")):
			i++
			n, refused := parseClaimNumber(opt, args[i])
			switch {
			case refused != "":
				return false, refused
			case is(opt, "idle"):
				c.Idle = n
			case is(opt, "time"):
				c.Idle = now - n
			default:
				c.Count = n
			}
		case more && is(opt, "lastid"):
			i++
			var ok bool
			c.Last.ID, ok = strictID(args[i])
			if !ok {
				return false, errID
			}
		default:
			return false, "ERR Unrecognized XCLAIM option '" + cut(opt) + "'"
		}
	}
	if c.Idle < 0 || c.Idle > now { // an impossible time means now
		c.Idle = 0
	}
	if justID && c.Count == redisstream.CountUp {
		c.Count = redisstream.CountSame
	}
	return justID, ""
}

func parseClaimNumber(opt, arg []byte) (n int64, refused string) {
	n, ok := resp.Int(arg)
	switch {
	case ok && is(opt, "retrycount"):
		return max(n, -1), "" // -1 means not given
	case ok:
		return n, ""
	case is(opt, "idle"):
		return 0, "ERR Invalid IDLE option argument for XCLAIM"
	case is(opt, "time"):
		return 0, "ERR Invalid TIME option argument for XCLAIM"
	}
	return 0, "ERR Invalid RETRYCOUNT option argument for XCLAIM"
}

// parseIdle reads for how many ms entries must have been idle.
func parseIdle(arg []byte, command string) (ms int64, refused string) {
	n, ok := resp.Int(arg)
	if !ok {
		return 0, "ERR Invalid min-idle-time argument for " + command
	}
	return max(n, 0), ""
}

// pendingOf returns the stream for a command on a group's pending entries. If the group does
// not exist, it writes the error reply and ok is false.
func (s *session) pendingOf(key, group []byte) (st *stream, ok bool) {
	st, ok = s.read(key)
	if !ok {
		return nil, false
	}
	_, err := s.group(st, group)
	if errors.Is(err, redisstream.ErrUnknown) {
		s.Error(noKeyOrGroup(key, group))
		return nil, false
	}
	return st, !s.failed(err)
}

func noKeyOrGroup(key, group []byte) string {
	return "NOGROUP No such key '" + cut(key) + "' or consumer group '" + cut(group) + "'"
}

// writeClaimed answers with the entries that were claimed, or their ids.
func (s *session) writeClaimed(st *stream, list []redisstream.PendingEntry, justID bool) {
	mark := len(s.B)
	if justID {
		s.Array(len(list))
		for i := range list {
			writeID(&s.Writer, list[i].ID)
		}
		return
	}
	if err := s.writePendingEntries(st, list); err != nil {
		s.B = s.B[:mark]
		s.failed(err)
	}
}

// xautoclaim transfers pending entries that have been idle too long to a consumer.
func xautoclaim(s *session, args [][]byte) {
	c := &redisstream.Sweep{Consumer: string(args[3]), Most: 100, Redelivery: redisstream.Redelivery{Count: redisstream.CountUp}}
	var refused string
	c.MinIdle, refused = parseIdle(args[4], "XAUTOCLAIM")
	if refused != "" {
		s.Error(refused)
		return
	}
	from, ok, none := parseBound(args[5], false)
	switch {
	case !ok:
		s.Error(errID)
		return
	case none:
		s.Error("ERR invalid start ID for the interval")
		return
	}
	c.From = from
	justID := false
	for i := 6; i < len(args); i++ {
		switch {
		case is(args[i], "count") && i+1 < len(args):
			i++
			n, ok := resp.Int(args[i])
			if !ok || n < 1 || n > 1<<57 {
				s.Error("ERR COUNT must be > 0")
				return
			}
			c.Most = int(min(n, redisstream.MaxIDs))
		case is(args[i], "justid"):
			justID = true
			c.Count = redisstream.CountSame
		default:
			s.Error(errSyntax)
			return
		}
	}
	st, ok := s.pendingOf(args[1], args[2])
	if !ok {
		return
	}
	c.In = in(st, args[2])
	swept, err := propose[*redisstream.Swept](s, st, c)
	if err != nil {
		s.groupError(err, args[1], args[2])
		return
	}
	s.Array(3)
	writeID(&s.Writer, swept.Next)
	s.writeClaimed(st, swept.Claimed, justID)
	s.Array(len(swept.Missing))
	for _, i := range swept.Missing {
		writeID(&s.Writer, i)
	}
}
