package redis

import (
	"cmp"
	"errors"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// groupRead is the state of one XREADGROUP.
type groupRead struct {
	reads
	consumer  []byte
	settled   bool       // NOACK
	histories []*history // by key: nil where new entries are asked for
	claims    bool       // CLAIM
	minIdle   int64      // ms
	badID     string     // an error that Redis reports only if the groups exist
}

// history requests the consumer's own pending entries after an id.
type history struct{ after id }

// parseOption reads NOACK, CLAIM or GROUP, and returns how many values it has.
func (x *groupRead) parseOption(opt []byte, rest [][]byte) (values int, refused string) {
	switch {
	case is(opt, "group"):
		x.group, x.consumer = rest[0], rest[1]
		return 2, ""
	case is(opt, "noack"):
		x.settled = true
		return 0, ""
	}
	x.minIdle, x.claims = resp.Int(rest[0])
	if !x.claims {
		refused = "ERR min-idle-time is not an integer or out of range"
	} else if x.minIdle < 0 {
		refused = "ERR min-idle-time must be a positive integer"
	}
	return 1, refused
}

// parse parses the arguments of XREADGROUP.
func (x *groupRead) parse(args [][]byte) (refused string) {
	refused = x.reads.parse(args, x)
	if refused != "" {
		return refused
	}
	if x.group == nil {
		return "ERR Missing GROUP option for XREADGROUP"
	}
	return ""
}

// parseIDs reads where each stream is read from.
func (x *groupRead) parseIDs() (refused string) {
	x.histories = make([]*history, len(x.keys))
	for i, arg := range x.ids {
		switch string(arg) {
		case ">":
			continue
		case "$":
			return "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set."
		case "+":
			return "ERR The + ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The + ID would just return an empty result set."
		}
		after, ok := strictID(arg)
		if !ok {
			return errID
		}
		if after == mostID { // Redis treats the largest id as ">"
			continue
		}
		x.histories[i] = &history{after}
		x.timeout = -1 // reading pending entries never blocks
	}
	return ""
}

// xreadgroup delivers new entries to a consumer, or redelivers its pending entries.
func xreadgroup(s *session, args [][]byte) {
	x := &groupRead{}
	if refused := x.parse(args); refused != "" {
		s.Error(refused)
		return
	}
	if s.refused(s.groupDenial(s.answering, x.group)) {
		return
	}
	s.guarded.group = x.group
	x.badID = x.parseIDs()
	s.block(&x.reads, func(w *waiting) bool { return s.tryGroup(x, w) })
}

// tryGroup replies with the available entries. If there are none, it records in w what to wait
// for and returns false.
func (s *session) tryGroup(x *groupRead, w *waiting) bool {
	var key []byte
	failed := func(err error) bool {
		if errors.Is(err, redisstream.ErrUnknown) || errors.Is(err, broker.ErrUnknownPartition) {
			return s.refused(noKeyOrGroup(key, x.group) + " in XREADGROUP with GROUP option")
		}
		return s.failed(err)
	}
	streams := make([]*stream, 0, len(x.keys))
	for _, key = range x.keys { // check all keys before delivering any entry
		st, ok := s.read(key)
		if !ok {
			return true
		}
		g, err := s.group(st, x.group)
		if failed(err) {
			return true
		}
		if g.Remote() {
			w.pause = min(w.pause, redisgroups.RemoteRecheck)
		}
		streams, w.groups = append(streams, st), append(w.groups, g)
	}
	if s.refused(x.badID) {
		return true
	}
	if x.claims && x.timeout >= 0 && !w.woken {
		w.lineUp(s.rouse) // register first, so that an XNACK between the check and the wait is not missed
	}
	answered, err := s.readStreams(&x.reads, func(i int, count int64, full int) (n int, err error) {
		key = x.keys[i]
		mark, most := len(s.B), int(min(count, redisstream.MaxIDs))
		if h := x.histories[i]; h != nil {
			return s.writeHistory(streams[i], x, h, most)
		}
		if x.claims {
			n, err = s.reclaim(streams[i], x, most, w)
		}
		if err == nil && n < most && (n == 0 || len(s.B) < full) {
			var fresh int
			fresh, err = s.deliver(w.groups[i], x, most-n, full)
			n += fresh
		}
		insertArray(&s.Writer, mark, n)
		return cmp.Or(n, -1), err
	})
	return failed(err) || answered
}

// delivery is the state of session.deliver. A session reuses it, to avoid allocating.
type delivery struct {
	redisgroups.Delivery

	claims bool
	full   int   // size of the reply buffer from which no entry is added
	bounds []int // positions in the reply buffer at which each entry starts and ends
	got    redisstream.Taken
	err    error
}

// newDelivery returns a delivery that writes its entries to the session's reply.
func (s *session) newDelivery() *delivery {
	d := new(delivery)
	d.Guard = s.guard
	d.Each = func(i id, r *record.Record) bool {
		if d.claims {
			s.writeRedelivered(i, r, 0, 0)
		} else {
			s.writeEntry(i, r)
		}
		d.bounds = append(d.bounds, len(s.B))
		return len(s.B) < d.full && s.mayGrow()
	}
	d.Done = func(t redisstream.Taken, err error) {
		d.got, d.err = t, err
		s.ended()
	}
	return d
}

// deliver assigns the group's next entries to the consumer, writes them, and returns their
// number. It also waits for the pipeline's acknowledgements in flight.
func (s *session) deliver(g *redisgroups.Group, x *groupRead, most, full int) (int, error) {
	if s.delivery == nil {
		s.delivery = s.newDelivery()
	}
	d, mark := s.delivery, len(s.B)
	if d.Consumer != string(x.consumer) {
		d.Consumer = string(x.consumer)
	}
	d.Most, d.Settled, d.claims, d.full = most, x.settled, x.claims, full
	for {
		d.bounds = append(d.bounds[:0], mark)
		s.began()
		if !s.polled() {
			g.Deliver(s.client(), &d.Delivery)
		} else if !g.TryDeliver(s.client(), &d.Delivery) {
			s.leavePoller()
			s.B, d.bounds = s.B[:mark], d.bounds[:1]
			g.Deliver(s.client(), &d.Delivery)
		}
		s.beginWrite()
		s.wait(s.server.opts.Clock, func() {}) // no help is needed: a proposal wakes the loop
		s.endWrite()
		s.noteOutcome(d.err)
		s.B = append(s.B[:mark], s.B[d.bounds[d.got.Skipped]:d.bounds[d.got.Skipped+d.got.N]]...)
		if !errors.Is(d.err, redisstream.ErrMoved) {
			break
		}
	}
	if len(d.bounds) > maxBatchCount || len(d.Consumer) > redisstream.MaxNameLen {
		s.delivery = nil // too large to keep
	}
	return d.got.N, d.err
}

// writeRedelivered writes an entry in the format of CLAIM: with the ms since its last delivery,
// and its delivery count.
func (s *session) writeRedelivered(i id, r *record.Record, idle, deliveries int64) {
	s.Array(4)
	s.writeContent(i, r)
	s.Int(idle)
	s.Int(deliveries)
}

// reclaim claims the pending entries that have been idle long enough, writes them, and returns
// their number. It records in w when the next entry becomes claimable.
func (s *session) reclaim(st *stream, x *groupRead, most int, w *waiting) (int, error) {
	g, err := s.inspectGroup(st, x.group, redisgroups.Selection{Idle: true})
	if err != nil {
		return 0, err
	}
	left := x.minIdle
	if g.Reclaimable {
		left -= max(s.now()-int64(g.IdleSince), 0)
	}
	w.pause = min(w.pause, max(time.Duration(min(left, forever.Milliseconds()))*time.Millisecond, leastPause))
	if !g.Reclaimable || left > 0 {
		return 0, nil
	}
	got, err := propose[redisstream.Reclaimed](s, st, &redisstream.Reclaim{
		In:       in(st, x.group),
		Consumer: string(x.consumer),
		MinIdle:  x.minIdle,
		Most:     most,
	})
	if err != nil {
		return 0, err
	}
	return len(got.PendingEntries), s.walkPendingEntries(st, got.PendingEntries, func(l *redisstream.PendingEntry, r *record.Record) {
		s.writeRedelivered(l.ID, r, int64(got.At-l.Delivered), l.Count)
	})
}

// writeHistory writes the consumer's pending entries after an id, and returns their number.
func (s *session) writeHistory(st *stream, x *groupRead, h *history, most int) (int, error) {
	list, err := propose[[]redisstream.PendingEntry](s, st, &redisstream.Repeat{
		In:       in(st, x.group),
		Consumer: string(x.consumer),
		After:    h.after,
		Most:     most,
	})
	if err != nil {
		return 0, err
	}
	return len(list), s.writePendingEntries(st, list)
}

// writePendingEntries writes the pending entries with their fields as an array.
func (s *session) writePendingEntries(st *stream, list []redisstream.PendingEntry) error {
	s.Array(len(list))
	return s.walkPendingEntries(st, list, func(l *redisstream.PendingEntry, r *record.Record) { s.writeEntry(l.ID, r) })
}

// walkPendingEntries calls write for each pending entry with its record, nil if the log no
// longer has it. It returns errMuch if the reply grows too large.
func (s *session) walkPendingEntries(
	st *stream, list []redisstream.PendingEntry, write func(*redisstream.PendingEntry, *record.Record),
) error {
	for len(list) > 0 {
		n, at := 1, 0 // adjacent offsets share one read
		for n < len(list) && list[n].Offset == list[n-1].Offset+1 {
			n++
		}
		err := s.walk(st.part, list[0].Offset, list[n-1].Offset+1, int64(n), func(_ id, r *record.Record) bool {
			for ; list[at].Offset < r.Offset; at++ {
				write(&list[at], nil)
			}
			write(&list[at], r)
			at++
			return len(s.B) < s.maxReply()
		})
		if err != nil || len(s.B) >= s.maxReply() {
			return cmp.Or(err, errMuch)
		}
		for ; at < n; at++ {
			write(&list[at], nil)
		}
		list = list[n:]
	}
	return nil
}
