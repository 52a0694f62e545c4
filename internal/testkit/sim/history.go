package sim

import (
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

// history is the clients' view: every record ever sent, and where it was seen. Anomalies are
// reported at once; verify reports losses at the end.
type history struct {
	w       *world
	records []sent // indexed by record id
	txns    []*transaction
	logs    map[record.PartitionID]*partitionLog
	order   []record.PartitionID
	linear  linear
	groups  groupHistory
}

// outcome is the result of sending a record, as far as the client knows it.
type outcome uint8

const (
	pending outcome = iota // in flight, or outcome unknown
	acked
	refused // rejected: definitely not written
)

// sent is a record as its sender knows it.
type sent struct {
	producer *producer
	order    int // position among its producer's records
	state    outcome
	part     record.PartitionID
	txn      *transaction  // nil if not transactional
	at       time.Duration // when it was sent; also its timestamp
	key      string        // set only in a compacted topic
	delete   bool          // a tombstone
	offset   record.Offset // -1 until it was acknowledged or seen
}

// partitionLog holds the clients' observations of a partition, by offset.
type partitionLog struct {
	id     record.PartitionID
	topic  *topicPlan
	number int32 // the partition's number in its topic
	name   string
	cells  []cell
	// l.high is the largest high watermark that a leader has reported or that an
	// acknowledgement implies. The field l.epoch is that leader's epoch.
	high  record.Offset
	epoch record.Epoch
	// l.deleted is the offset below which clients have asked to delete records.
	deleted record.Offset
	// l.aged is the offset up to which removals by age have been checked.
	aged record.Offset
	// l.gone is set if a client may have deleted the topic.
	gone bool
}

// cell describes one offset. cell.id is the record's id+1, or the constant marker. cell.size is
// the batch's size, and is set only on a batch's first record.
type cell struct {
	id   uint64
	size int32
}

// marker is the cell id of a transaction marker.
const marker = ^uint64(0)

func (h *history) init(w *world) {
	h.w, h.logs = w, map[record.PartitionID]*partitionLog{}
	h.linear.w, h.groups.w = w, w
	h.groups.init()
}

// log returns a partition's history, creating it if needed.
func (h *history) log(id record.PartitionID, t *topicPlan, number int32) *partitionLog {
	l := h.logs[id]
	if l == nil {
		l = &partitionLog{id: id, topic: t, number: number, name: fmt.Sprintf("%s/%d", t.name, number)}
		h.logs[id] = l
		h.order = append(h.order, id)
	}
	return l
}

// send registers a new record and returns its id.
func (h *history) send(s *producer) uint64 {
	h.records = append(h.records, sent{producer: s, order: s.records, at: h.w.clock.Mono(), offset: -1})
	s.records++
	return uint64(len(h.records) - 1)
}

// ends records that a transaction marker was seen at an offset.
func (h *history) ends(l *partitionLog, o record.Offset, how string) {
	l.grow(o)
	if c := &l.cells[o]; c.id != 0 && c.id != marker {
		h.w.fail("%s: offset %d of %s holds record %d and the end of a transaction", how, o, l.name, c.id-1)
	} else {
		c.id = marker
	}
}

// seen returns the highest known end offset of the partition. It can exceed l.high, because a
// group member may have read from a node that had just stopped leading.
func (l *partitionLog) seen() record.Offset { return max(l.high, record.Offset(len(l.cells))) }

func (l *partitionLog) grow(o record.Offset) {
	for int(o) >= len(l.cells) {
		l.cells = append(l.cells, cell{})
	}
}

// The method at records that a record was seen at an offset. The parameter how describes the
// observation in failure messages.
func (h *history) at(l *partitionLog, o record.Offset, id uint64, how string) {
	if id >= uint64(len(h.records)) {
		h.w.fail("%s: record %d at offset %d of %s was never sent", how, id, o, l.name)
		return
	}
	r := &h.records[id]
	l.grow(o)
	c := &l.cells[o]
	switch {
	case c.id != 0 && c.id != id+1:
		h.w.fail("%s: offset %d of %s holds record %d and record %d: inconsistent offsets", how, o, l.name, c.id-1, id)
	case r.state == refused:
		h.w.fail("%s: offset %d of %s holds record %d, which was refused: an aborted read", how, o, l.name, id)
	case r.offset >= 0 && (r.offset != o || r.part != l.id):
		h.w.fail("%s: record %d is at offset %d and at offset %d of %s: a duplicate", how, id, r.offset, o, l.name)
	}
	c.id = id + 1
	r.part, r.offset = l.id, o
}

// batchSize records the size of the batch at an offset.
func (l *partitionLog) batchSize(o record.Offset, size int) {
	if int(o) < len(l.cells) {
		l.cells[o].size = int32(size)
	}
}

// leaderHigh records a leader's high watermark, which must not be below any high watermark seen
// in the same or an earlier epoch.
func (h *history) leaderHigh(l *partitionLog, n *node, epoch record.Epoch, high record.Offset) {
	if epoch >= l.epoch && high < l.high {
		h.w.fail("node %d leads %s in epoch %d with high watermark %d, after epoch %d had %d", n.id, l.name, epoch, high, l.epoch, l.high)
		return
	}
	if high > l.high {
		l.high = high
	}
	l.epoch = max(l.epoch, epoch)
}

// logStart checks a node's log start offset against the topic's retention.
func (h *history) logStart(l *partitionLog, n *node, logStart, high record.Offset) {
	if logStart <= l.deleted || l.gone {
		return
	}
	t := l.topic
	if t.retain == 0 && t.age == 0 {
		h.w.fail("node %d: the log start of %s is %d, and nothing was to be removed", n.id, l.name, logStart)
		return
	}
	switch kept := l.mostBytes(logStart, high); {
	case t.retain > 0 && kept >= t.retain:
		l.aged = max(l.aged, logStart)
	case t.age > 0:
		h.aged(l, n, logStart)
	default:
		h.w.fail("node %d: retention of %s has gone too far: %d bytes from log start %d to %d are left of at least %d",
			n.id, l.name, kept, logStart, high, t.retain)
	}
}

// mostBytes returns an upper bound of the size of the offsets [logStart, high).
func (l *partitionLog) mostBytes(logStart, high record.Offset) int64 {
	kept, unknown := int64(0), int64(0)
	for o := logStart; o < high && int(o) < len(l.cells); o++ {
		if c := l.cells[o]; c.id == 0 {
			unknown++
		} else {
			kept += int64(c.size)
		}
	}
	unknown += max(0, int64(high)-max(int64(logStart), int64(len(l.cells))))
	return kept + unknown*maxRecordSize
}

// aged checks that records removed by age were old enough, allowing for leaders whose clocks
// are ahead.
func (h *history) aged(l *partitionLog, n *node, logStart record.Offset) {
	now := h.w.clock.Mono() + h.w.fastest
	for ; l.aged < logStart && int(l.aged) < len(l.cells); l.aged++ {
		c := l.cells[l.aged]
		if c.id == 0 || c.id == marker {
			continue
		}
		h.w.cover.Aged++
		if r := &h.w.records[c.id-1]; r.at+l.topic.age > now {
			h.w.fail("node %d: retention of %s has removed offset %d, sent at %v, at %v by the fastest clock", n.id, l.name, l.aged, r.at, now)
			return
		}
	}
}
