package redis

import (
	"cmp"
	"errors"
	"math"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// reads are the options of XREAD and XREADGROUP.
type reads struct {
	// x.count limits the entries per stream, and x.maxCount the entries of all streams
	// together. No entry is added once the reply has x.maxSize bytes.
	count, maxCount, maxSize int64
	// timeout is how long to wait for entries, 0 forever, negative: not at all.
	timeout time.Duration
	keys    [][]byte
	ids     [][]byte
	group   []byte // nil for XREAD
}

// keysOfRead returns the keys of XREAD, none if it is malformed.
func keysOfRead(args [][]byte) [][]byte {
	for i := 1; i < len(args); i++ {
		if is(args[i], "group") {
			i += 2 // a group or a consumer may be named "streams"
		} else if is(args[i], "streams") {
			rest := args[i+1:]
			return rest[:len(rest)/2]
		}
	}
	return nil
}

// parse parses the arguments of XREAD, or of XREADGROUP if g is not nil. It returns the error
// reply, or "".
func (x *reads) parse(args [][]byte, g *groupRead) (refused string) {
	x.count, x.maxCount, x.maxSize, x.timeout = math.MaxInt64, math.MaxInt64, maxReply, -1
	for i := 1; i < len(args) && refused == ""; i += 2 {
		switch opt, rest := args[i], args[i+1:]; {
		case is(opt, "noack"), len(rest) > 0 && is(opt, "claim"), len(rest) > 1 && is(opt, "group"):
			if g == nil {
				return "ERR The " + strings.ToUpper(string(opt)) + " option is only supported by XREADGROUP. You called XREAD instead."
			}
			var values int
			values, refused = g.parseOption(opt, rest)
			i += values - 1
		case len(rest) == 0:
			refused = errSyntax
		case is(opt, "block"):
			x.timeout, refused = parseTimeout(rest[0])
		case is(opt, "count"):
			x.count, refused = parseBetween(rest[0], math.MinInt64, math.MaxInt64, "")
			x.count = atMost(max(x.count, 0))
		case is(opt, "maxcount"):
			x.maxCount, refused = parseBetween(rest[0], 1, math.MaxInt64, "ERR MAXCOUNT must be a positive integer")
		case is(opt, "maxsize"):
			x.maxSize, refused = parseBetween(rest[0], 1, math.MaxInt64, "ERR MAXSIZE must be a positive integer")
		case is(opt, "streams"):
			return x.parseStreams(rest, g != nil)
		default:
			refused = errSyntax
		}
	}
	return cmp.Or(refused, errSyntax)
}

// parseStreams reads the keys and ids, which end the options.
func (x *reads) parseStreams(args [][]byte, group bool) (refused string) {
	switch {
	case len(args)%2 != 0 && group:
		return "ERR Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must be specified."
	case len(args)%2 != 0:
		return "ERR Unbalanced 'xread' list of streams: for each stream key an ID, '+', or '$' must be specified."
	case x.count != math.MaxInt64 && x.maxCount < x.count:
		return "ERR MAXCOUNT must be greater than or equal to COUNT"
	}
	x.keys, x.ids = args[:len(args)/2], args[len(args)/2:]
	return ""
}

// readStreams writes a read's reply, and reports whether there is one. The callback writes the
// entries of stream i, with the same bounds as writeEntries, and returns their number, or -1 to
// omit the stream.
func (s *session) readStreams(x *reads, each func(i int, count int64, full int) (int, error)) (bool, error) {
	mark, found, left := len(s.B), 0, x.maxCount
	if mark >= s.maxReply() { // earlier replies of a transaction have used up the limit
		return true, errMuch
	}
	full := mark + int(min(x.maxSize, int64(s.maxReply()-mark)))
	for i := 0; i < len(x.keys) && left > 0 && (len(s.B) < full || left == x.maxCount); i++ {
		at := len(s.B)
		if !s.Three {
			s.Array(2)
		}
		s.Bulk(x.keys[i])
		switch n, err := each(i, min(x.count, left), full); {
		case found > 0 && errors.Is(err, access.ErrDenied): // the entries of the earlier streams were allowed, and may be settled
			s.B, left = s.B[:at], 0
		case err != nil:
			s.B = s.B[:mark]
			return true, err
		case n < 0:
			s.B = s.B[:at]
		default:
			found, left = found+1, left-int64(n)
		}
	}
	if found == 0 {
		return false, nil
	}
	insertArray(&s.Writer, mark, found)
	if s.Three {
		s.B[mark] = '%'
	}
	return true, nil
}

// parseTimeout reads for how many ms a command may wait.
func parseTimeout(b []byte) (d time.Duration, refused string) {
	ms, ok := resp.Int(b)
	switch {
	case !ok:
		return 0, "ERR timeout is not an integer or out of range"
	case ms < 0:
		return 0, "ERR timeout is negative"
	case ms > math.MaxInt64-forever.Milliseconds(): // added to the present time it overflows
		return 0, "ERR timeout is out of range"
	}
	return time.Duration(min(ms, int64(forever/time.Millisecond))) * time.Millisecond, ""
}

// readPosition is the position from which XREAD continues in one stream.
type readPosition struct {
	after id
	// c.end is set for the id $ (only new entries), and c.last for the id + (the last entry).
	end, last bool
	// c.at and c.next cache the stream and the offset that c.after resolved to. They are valid
	// while the key names the same stream.
	at   *stream
	next record.Offset
	// recoveries is the partition's Recoveries when c.next was resolved.
	recoveries uint32
}

// xread returns the entries after the given ids.
func xread(s *session, args [][]byte) {
	var x reads
	if refused := x.parse(args, nil); refused != "" {
		s.Error(refused)
		return
	}
	positions := make([]readPosition, len(x.keys))
	for i := range positions {
		c := &positions[i]
		if _, ok := s.read(x.keys[i]); !ok {
			return
		}
		switch string(x.ids[i]) {
		case "$":
			c.end = true
			continue
		case "+":
			c.last = true
			continue
		case ">":
			s.Error("ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.")
			return
		}
		var ok bool
		c.after, ok = strictID(x.ids[i])
		if !ok {
			s.Error(errID)
			return
		}
	}
	s.block(&x, func(w *waiting) bool {
		mark, most := len(s.B), s.maxBuffered()
		answered, err := s.readStreams(&x, func(i int, count int64, full int) (int, error) {
			log, err := s.resolve(&positions[i], x.keys[i], w)
			if log == nil {
				return -1, err
			}
			v := log.View()
			defer v.Release()
			end := min(v.End, s.multi.read.visibleEnd(log.Partition(), x.keys[i]))
			n, err := s.writeEntries(&v, positions[i].next, end, count, min(full, most))
			if len(s.B) >= most && s.mayWriteInPieces() {
				err = cmp.Or(err, errMuch)
			}
			return cmp.Or(n, -1), err
		})
		if errors.Is(err, errMuch) && s.mayWriteInPieces() {
			s.B = s.B[:mark]
			answered, err = s.readInPieces(&x, positions, w)
		}
		return s.failed(err) || answered
	})
}

// resolve sets c.next, and records in w what to wait for. It returns the stream's log, or nil
// if there are no entries to read. As in Redis, a blocked reader keeps waiting if its stream is
// deleted.
func (s *session) resolve(c *readPosition, key []byte, w *waiting) (*shard.Log, error) {
	st, is, err := s.find(key)
	if err != nil {
		return nil, err
	}
	if is != isStream || st.part.Settings() == nil && st.part.Replica() != nil {
		if is == isStream { // the shard and the metadata disagree for now: retry soon
			w.pause = leastPause
		}
		w.missing = true
		c.end, c.last, c.at = false, false, nil // all entries of a future stream are new
		return nil, nil
	}
	log, err := st.part.Log()
	if err != nil {
		return nil, err
	}
	seen := log.LastStable()
	w.add(st.part, seen)
	if c.at == nil || c.at.part != st.part {
		c.recoveries = st.part.Recoveries()
		switch {
		case c.end && c.at == nil:
			c.next = seen
		case c.last && c.at == nil:
			c.next, err = s.lastEntry(st, s.multi.read.visibleEnd(st.part, key))
		default:
			c.next, err = log.FindID(c.after.Next(), seen)
		}
		if wasDeleted(err) { // the catalog will soon say so too
			w.pause = leastPause
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		if c.end || c.last || c.next < seen { // cache the offset, unless future entries could still have ids below c.after
			c.at = st
		}
	} else if err := st.part.CheckRecoveries(c.recoveries); err != nil {
		return nil, err
	}
	if c.next >= seen || c.after == mostID {
		return nil, nil
	}
	return log, nil
}

// lastEntry returns the offset of the last entry of a stream below an offset, its end if there is none.
func (s *session) lastEntry(st *stream, below record.Offset) (record.Offset, error) {
	log, err := st.part.Log()
	if err != nil {
		return 0, err
	}
	last, step := min(log.LastStable(), below), record.Offset(1)
	for to := last; to > log.LogStartOffset(); step *= 2 {
		from := max(log.LogStartOffset(), to-step)
		found := false
		err := s.walk(st.part, from, to, int64(step), func(_ id, r *record.Record) bool {
			last, found = r.Offset, true
			return true
		})
		if err != nil || found {
			return last, err
		}
		to = from
	}
	return last, nil
}
