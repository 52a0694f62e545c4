package redis

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// xdel deletes entries by their ids, for the readers of all protocols.
func xdel(s *session, args [][]byte) {
	switch st, ok := s.read(args[1]); {
	case !ok:
	case st == nil:
		s.Int(0)
	default:
		c := &redisstream.Delete{In: in(st, nil)}
		c.Entries, ok = s.parseEntries(st, args[2:], true)
		if ok {
			s.submit(st, counted{c})
		}
	}
}

// parseEntries parses ids and passes them to entriesOf. On failure it writes the error reply
// and ok is false.
func (s *session) parseEntries(st *stream, args [][]byte, locate bool) (_ []redisstream.Run, ok bool) {
	ids, refused := parseIDs(args)
	if s.refused(refused) {
		return nil, false
	}
	runs, err := s.entriesOf(st, ids, locate)
	return runs, !s.failed(err)
}

func xdelex(s *session, args [][]byte) { s.deleteEntries(args[1], nil, false, args[2:]) }

func xackdel(s *session, args [][]byte) {
	if s.alsoMay(access.Consume, args[1]) {
		s.deleteEntries(args[1], args[2], true, args[3:])
	}
}

// deleteEntries answers XDELEX, or XACKDEL if ack is set.
func (s *session) deleteEntries(key, group []byte, ack bool, options [][]byte) {
	st, ok := s.read(key)
	if !ok {
		return
	}
	refs, ids, refused := parseDeletion(options)
	switch {
	case s.refused(refused):
	case st == nil:
		writeOutcomes(&s.Writer, nil, len(ids))
	default:
		c := &redisstream.Delete{In: in(st, group), Ack: ack, Refs: refs}
		c.Entries, ok = s.parseEntries(st, ids, !ack)
		if ok {
			s.submit(st, c)
		}
	}
}

// parseDeletion reads [KEEPREF | DELREF | ACKED] and IDS numids id..., in any order.
func parseDeletion(args [][]byte) (refs redisstream.Refs, ids [][]byte, refused string) {
	chosen := false
	for i := 0; i < len(args); i++ {
		if r, ok := parseRefs(args[i]); ok && !chosen {
			refs, chosen = r, true
			continue
		}
		if !is(args[i], "ids") || i+1 == len(args) {
			return 0, nil, errSyntax
		}
		ids, refused = parseList(args[i+1:], "ERR Number of IDs must be a positive integer",
			"ERR The `numids` parameter must match the number of arguments")
		if refused != "" {
			return 0, nil, refused
		}
		i += 1 + len(ids)
	}
	return refs, ids, ""
}

// parseList parses a count followed by that many arguments, or returns one of the two given
// errors.
func parseList(args [][]byte, notPositive, tooFew string) (list [][]byte, refused string) {
	n, ok := resp.Int(args[0])
	switch {
	case !ok || n < 1:
		return nil, notPositive
	case n >= int64(len(args)):
		return nil, tooFew
	}
	return args[1 : 1+n], ""
}

// parseRefs parses KEEPREF, DELREF or ACKED, which say how a deletion treats entries that are
// pending in consumer groups.
func parseRefs(arg []byte) (redisstream.Refs, bool) {
	switch {
	case is(arg, "delref"):
		return redisstream.DropRefs, true
	case is(arg, "acked"):
		return redisstream.OnlyAcked, true
	}
	return redisstream.KeepRefs, is(arg, "keepref")
}

// writeOutcomes writes the result of deleting each of n entries. If outcomes is nil, all are
// reported as not found.
func writeOutcomes(w *resp.Writer, outcomes []redisstream.Outcome, n int) {
	if outcomes == nil {
		outcomes = slices.Repeat([]redisstream.Outcome{redisstream.Absent}, n)
	}
	w.Array(n)
	for _, o := range outcomes {
		w.Int(int64(o))
	}
}
