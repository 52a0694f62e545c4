package redis

import (
	"bytes"
	"math"
	"strconv"

	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// id is an entry ID: milliseconds and a sequence number.
type id = record.EntryID

var (
	leastID = id{}
	mostID  = id{Time: -1, Seq: math.MaxUint64} // all bits set
)

// maxID is how many characters an id has at most.
const maxID = 127

// writeID writes an id as a bulk string.
func writeID(w *resp.Writer, i id) {
	var x idWriter
	x.write(w, i)
}

// idWriter is writeID for the ids of consecutive entries, which mostly share their time.
type idWriter struct {
	time   record.LogTime
	prefix int // length of "time-" in text
	text   [41]byte
}

func (x *idWriter) write(w *resp.Writer, i id) {
	if x.prefix == 0 || x.time != i.Time {
		x.time, x.prefix = i.Time, len(append(strconv.AppendUint(x.text[:0], uint64(i.Time), 10), '-'))
	}
	w.Bulk(strconv.AppendUint(x.text[:x.prefix], i.Seq, 10))
}

// previous returns the id before i; ok is false if there is none.
func previous(i id) (_ id, ok bool) {
	switch {
	case i.Seq > 0:
		return id{Time: i.Time, Seq: i.Seq - 1}, true
	case i.Time != 0:
		return id{Time: i.Time - 1, Seq: math.MaxUint64}, true
	}
	return i, false
}

// parseID parses an id. If the id has no sequence part, the second parameter is used as its
// sequence number.
func parseID(b []byte, missing uint64) (i id, ok bool) {
	if len(b) > maxID {
		return id{}, false
	}
	ms, seq, has := bytes.Cut(b, []byte{'-'})
	t, ok := parsePart(ms)
	i = id{Time: record.LogTime(t), Seq: missing}
	if has && ok {
		i.Seq, ok = parsePart(seq)
	}
	return i, ok
}

// parsePart parses a part of an id. As in Redis, which uses the C library here, it may have a
// sign and leading zeros.
func parsePart(b []byte) (uint64, bool) {
	if len(b) == 0 {
		return 0, false
	}
	digits := b
	if b[0] == '+' || b[0] == '-' {
		digits = b[1:]
	}
	if len(digits) == 0 {
		return 0, false
	}
	digits = bytes.TrimLeft(digits, "0")
	if len(digits) == 0 {
		return 0, true
	}
	v, ok := resp.Uint(digits)
	return v, ok && b[0] != '-'
}

// parseBound parses a range bound; a leading "(" makes it exclusive. The second result is false
// for an invalid id. The third result is true if no id lies beyond an exclusive bound.
func parseBound(b []byte, last bool) (i id, ok, empty bool) {
	open := len(b) > 1 && b[0] == '('
	if open {
		b = b[1:]
	}
	missing := uint64(0)
	if last {
		missing = math.MaxUint64
	}
	switch {
	case string(b) == "-" && !open:
		return leastID, true, false
	case string(b) == "+" && !open:
		return mostID, true, false
	}
	i, ok = parseID(b, missing)
	if !ok || !open {
		return i, ok && string(b) != "-" && string(b) != "+", false
	}
	if last {
		i, ok = previous(i)
		return i, true, !ok
	}
	next := i.Next()
	return next, true, next == i
}

// strictID parses an id, rejecting the range bounds - and +.
func strictID(b []byte) (id, bool) {
	i, ok := parseID(b, 0)
	return i, ok && string(b) != "-" && string(b) != "+"
}

// parseIDs parses a list of ids with strictID.
func parseIDs(args [][]byte) (ids []id, refused string) {
	if len(args) > redisstream.MaxIDs {
		return nil, "ERR too many IDs"
	}
	ids = make([]id, len(args))
	for i, a := range args {
		var ok bool
		ids[i], ok = strictID(a)
		if !ok {
			return nil, errID
		}
	}
	return ids, ""
}
