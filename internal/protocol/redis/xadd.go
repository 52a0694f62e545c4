package redis

import (
	"bytes"
	"cmp"
	"math"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// adds are the options of XADD, and those of XTRIM.
type adds struct {
	dontMake bool
	trim     trim
	// a.id is the entry id that the client chose, if a.explicit is set. a.anySeq is set for the
	// form ms-*, where the server chooses the sequence.
	id               id
	explicit, anySeq bool
	fields           [][]byte
	// names holds the idempotent producer's ID and, with IDMP, the message's ID.
	names [][]byte
}

// trim says what is removed from the beginning of a stream.
type trim struct {
	redisstream.Trim
	// Which options were given: ~, LIMIT, and one of KEEPREF, DELREF and ACKED.
	roughly, limited, referring bool
}

// prepare fills in a trim's remaining parameters before it is proposed to the shard. The last
// parameter is the number of entries that the command adds before it trims.
func (s *session) prepare(st *stream, t *trim, adding int64) (err error) {
	if t.By == redisstream.TrimNothing {
		return nil
	}
	if t.roughly {
		t.Step = cmp.Or(s.server.tuning.trimStep.Load(), defaultTrimStep)
		if !t.limited {
			t.Limit = min(t.Step, math.MaxInt64/trimSteps) * trimSteps
		}
	}
	if t.By == redisstream.TrimByID {
		s.leavePoller() // finding an id may read the disk
		find := (*shard.Log).FindID
		if t.roughly { // it may keep more entries, so it need not wait for the bucket
			find = (*shard.Log).FindIDOrEarlier
		}
		if t.Before, err = s.seekWith(find, st, t.Least); err != nil {
			return err
		}
	}
	return s.logGaps(st, &t.Trim, adding)
}

// xadd appends an entry.
func xadd(s *session, args [][]byte) {
	var a adds
	at, refused := a.parse(args, true)
	if refused != "" {
		s.Error(refused)
		return
	}
	a.fields = args[min(at+1, len(args)):]
	if len(a.fields) < 2 || len(a.fields)%2 != 0 {
		s.arity("xadd")
		return
	}
	if a.explicit && !a.anySeq && a.id == (id{}) {
		s.Error("ERR The ID specified in XADD must be greater than 0-0")
		return
	}
	if s.refused(s.trimDenial(&a.trim, args[1])) {
		s.multi.halt()
		return
	}
	st, ok := s.read(args[1])
	switch {
	case !ok:
		return
	case st == nil && a.dontMake:
		s.Null()
		return
	case st == nil:
		st, ok = s.make(args[1])
		if !ok {
			return
		}
	}
	// If the stream was just deleted, the append fails too, and retryDeleted repeats both in order.
	err := s.prepare(st, &a.trim, 1)
	if err == nil {
		err = s.limitTrim(st, args[1], &a.trim.Trim, 1)
	}
	if wasDeleted(err) || !s.failed(err) {
		s.add(st, &a)
	} else {
		s.multi.halt()
	}
}

// trimDenial returns why the client's XADD may not trim a stream, "" if it may.
func (s *session) trimDenial(t *trim, key []byte) string {
	if t.By != redisstream.TrimNothing && s.denied(access.Delete, access.Topic, key) {
		return "NOPERM User " + s.principal.String() + " has no permissions to trim this stream: leave out MAXLEN and MINID"
	}
	return ""
}

// xtrim removes entries from the beginning of a stream.
func xtrim(s *session, args [][]byte) {
	var a adds
	if _, refused := a.parse(args, false); refused != "" {
		s.Error(refused)
		return
	}
	st, ok := s.read(args[1])
	switch {
	case !ok:
		return
	case st == nil:
		s.Int(0)
		return
	}
	// Catch up with the shard first, so that the trim accounts for transactions that were ended
	// through other nodes.
	if s.failed(s.barrier(st.part.Shard())) {
		return
	}
	before, _ := st.part.LastBounds()
	if s.failed(s.prepare(st, &a.trim, 0)) || s.failed(s.limitTrim(st, args[1], &a.trim.Trim, 0)) {
		return
	}
	c := &redisstream.Shorten{In: in(st, nil), Trim: a.trim.Trim}
	switch e, err := st.part.CountEntries(shard.CountRequest{Exclude: true}, nil); {
	case s.failed(err), s.failed(s.extendGaps(st, &e, before.Stable)):
	case !st.compacted(&e):
		s.submit(st, c)
	default:
		s.trimCompacted(st, c)
	}
}

// parse parses the options of XADD or XTRIM. For XADD it returns the index of the id argument.
// The second result is the error reply, or "".
func (a *adds) parse(args [][]byte, adding bool) (at int, refused string) {
	for at = 2; at < len(args) && refused == ""; at++ {
		opt, more := args[at], len(args)-1-at
		if adding && string(opt) == "*" {
			break
		}
		switch refs, isRefs := parseRefs(opt); {
		case more > 0 && (is(opt, "maxlen") || is(opt, "minid")):
			at, refused = a.trim.parse(args, at)
		case more > 0 && is(opt, "limit"):
			at, a.trim.limited = at+1, true
			a.trim.Limit, refused = parseBetween(args[at], 0, math.MaxInt64, "ERR The LIMIT argument must be >= 0.")
		case isRefs && !a.trim.referring:
			a.trim.Refs, a.trim.referring = refs, true
		case !adding:
			refused = errSyntax
		case is(opt, "nomkstream"):
			a.dontMake = true
		case more > 0 && is(opt, "idmpauto"):
			at, refused = at+1, a.parseMessage("IDMPAUTO", args[at+1:at+2])
		case more > 1 && is(opt, "idmp"):
			at, refused = at+2, a.parseMessage("IDMP", args[at+1:at+3])
		default:
			return at, cmp.Or(a.parseID(opt), a.trim.check(adding))
		}
	}
	return at, cmp.Or(refused, a.trim.check(adding))
}

// parse parses MAXLEN or MINID at args[i] with its arguments, and returns where they end.
func (t *trim) parse(args [][]byte, i int) (end int, refused string) {
	by := redisstream.TrimByCount
	if is(args[i], "minid") {
		by = redisstream.TrimByID
	}
	if t.By != 0 {
		return 0, "ERR syntax error, MAXLEN and MINID options at the same time are not compatible"
	}
	if next := string(args[i+1]); len(args)-1-i >= 2 && (next == "~" || next == "=") {
		t.roughly = next == "~"
		i++
	}
	i++
	var ok bool
	t.By = by
	if by == redisstream.TrimByID {
		t.Least, ok = strictID(args[i])
		if !ok {
			return 0, errID
		}
		return i, ""
	}
	t.Keep, ok = resp.Int(args[i])
	if !ok {
		return 0, errInteger
	}
	if t.Keep < 0 {
		return 0, "ERR The MAXLEN argument must be >= 0."
	}
	return i, ""
}

// check returns the error reply for an invalid combination of options, or "".
func (t *trim) check(adding bool) string {
	switch {
	case t.Limit != 0 && t.By == 0:
		return "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy"
	case !adding && t.By == 0:
		return "ERR syntax error, XTRIM must be called with a trimming strategy"
	case t.limited && !t.roughly:
		return "ERR syntax error, LIMIT cannot be used without the special ~ option"
	}
	return ""
}

// parseID reads an id that the client has chosen; ms-* leaves the sequence to the server.
func (a *adds) parseID(b []byte) (refused string) {
	if n := len(b); n > 2 && string(b[n-2:]) == "-*" {
		a.anySeq, b = true, b[:n-2]
		if bytes.IndexByte(b, '-') >= 0 {
			return errID
		}
	}
	var ok bool
	a.id, ok = strictID(b)
	if !ok {
		return errID
	}
	a.explicit = true
	if a.names != nil {
		return "ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs"
	}
	return ""
}

// atMost returns n, or math.MaxInt64 (no limit) if n is 0.
func atMost(n int64) int64 {
	if n == 0 {
		return math.MaxInt64
	}
	return n
}
