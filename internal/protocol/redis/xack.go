package redis

import (
	"errors"
	"math"

	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// xack acknowledges entries. It does not wait, so that a pipeline's acks share a commit.
func xack(s *session, args [][]byte) {
	st, ok := s.read(args[1])
	if !ok {
		return
	}
	ids, refused := parseIDs(args[3:])
	switch _, err := s.knownGroup(st, args[2]); {
	case errors.Is(err, redisstream.ErrUnknown):
		s.Int(0)
	case s.failed(err), s.refused(refused):
	default:
		s.submit(st, &redisstream.Ack{In: in(st, args[2]), IDs: ids})
	}
}

// xnack gives entries back to their group, for any consumer to claim at once.
func xnack(s *session, args [][]byte) {
	st, ok := s.pendingOf(args[1], args[2])
	if !ok {
		return
	}
	c := &redisstream.Release{In: in(st, args[2])}
	switch mode := args[3]; {
	case is(mode, "silent"):
		c.Count = redisstream.CountDown
	case is(mode, "fail"):
		c.Count = redisstream.CountSame
	case is(mode, "fatal"):
		c.Count = math.MaxInt64
	default:
		s.Error("ERR mode must be SILENT, FAIL, or FATAL")
		return
	}
	ids, force, refused := parseRelease(c, args[4:])
	if s.refused(refused) {
		return
	}
	c.Entries, ok = s.parseEntries(st, ids, force)
	if ok {
		s.submit(st, c)
	}
}

// parseRelease reads the options of XNACK.
func parseRelease(c *redisstream.Release, args [][]byte) (ids [][]byte, force bool, refused string) {
	for i := 0; i < len(args) && refused == ""; i++ {
		switch more := i+1 < len(args); {
		case is(args[i], "force"):
			force = true
		case more && is(args[i], "ids"):
			ids, refused = parseList(args[i+1:], "ERR numids must be a positive integer", "ERR number of IDs doesn't match numids")
			i += 1 + len(ids)
		case more && is(args[i], "retrycount"):
			i++
			c.Count, refused = parseBetween(args[i], 0, math.MaxInt64, "ERR Invalid RETRYCOUNT value, must be >= 0")
		default:
			refused = "ERR Unrecognized XNACK option '" + cut(args[i]) + "'"
		}
	}
	if refused == "" && ids == nil {
		refused = "ERR syntax error, expected IDS keyword"
	}
	return ids, force, refused
}
