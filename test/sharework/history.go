package sharework

import (
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// place names a record.
type place struct {
	partition int32
	offset    int64
}

// fate records what the clients observed about one record.
type fate struct {
	value                string
	seen                 [deliveryLimit + 1]bool // by delivery count
	accepting, rejecting bool
	// verdict is the confirmed acknowledgement type, or 0.
	verdict kgo.AckStatus
	letters int
}

// history records the responses that the producer and the workers received. It is safe for
// concurrent use.
type history struct {
	t                                      *testing.T
	deliveries, finals, renewals, vanished atomic.Int64

	mu      sync.Mutex
	records map[place]*fate
}

// note updates a record's fate, and checks that the record's value is the same every time it is
// seen.
func (h *history) note(r *kgo.Record, change func(*fate)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	at := place{r.Partition, r.Offset}
	if h.records[at] == nil {
		h.records[at] = &fate{value: string(r.Value)}
	}
	change(h.records[at])
	if h.records[at].value != string(r.Value) {
		h.t.Errorf("%v is %q and %q", at, h.records[at].value, r.Value)
	}
}

func (h *history) produced(r *kgo.Record) { h.note(r, func(*fate) {}) }

func (h *history) delivered(r *kgo.Record) {
	h.deliveries.Add(1)
	h.note(r, func(f *fate) {
		n := r.DeliveryCount()
		if n > deliveryLimit || f.seen[n] {
			h.t.Errorf("{%d %d} comes with the delivery count %d, again or beyond the limit", r.Partition, r.Offset, n)
			return
		}
		f.seen[n] = true
	})
}

func (h *history) asked(r *kgo.Record, v kgo.AckStatus) {
	h.note(r, func(f *fate) {
		f.accepting, f.rejecting = f.accepting || v == kgo.AckAccept, f.rejecting || v == kgo.AckReject
	})
}

func (h *history) confirmed(r *kgo.Record, v kgo.AckStatus) {
	h.finals.Add(1)
	h.note(r, func(f *fate) {
		if f.verdict != 0 {
			h.t.Errorf("{%d %d} was acknowledged, came back, and was acknowledged again", r.Partition, r.Offset)
		}
		f.verdict = v
	})
}

func (h *history) letter(r *kgo.Record) {
	says := map[string]int{}
	for _, header := range r.Headers {
		says[header.Key], _ = strconv.Atoi(string(header.Value))
	}
	of := &kgo.Record{Partition: int32(says["__dlq.errors.partition"]), Offset: int64(says["__dlq.errors.offset"]), Value: r.Value}
	h.note(of, func(f *fate) {
		f.letters++
		if !f.rejecting && says["__dlq.errors.delivery.count"] != deliveryLimit {
			h.t.Errorf("a record was given up early: %v", says)
		}
	})
}

// judge checks that every record was either accepted or dead-lettered exactly once. A record
// redelivered after a confirmed outcome shows up as a second confirmation or an extra dead
// letter.
func (h *history) judge() {
	letters := 0
	for at, f := range h.records {
		letters += f.letters
		switch {
		case f.letters == 0 && (!f.accepting || f.verdict == kgo.AckReject):
			h.t.Errorf("%v is lost: %+v", at, f)
		case f.letters > 1 || f.letters == 1 && f.verdict == kgo.AckAccept:
			h.t.Errorf("%v has a dead letter too many: %+v", at, f)
		}
	}
	h.t.Logf("%d records, %d deliveries, %d verdicts confirmed, %d dead letters, %d renewals, %d workers vanished",
		len(h.records), h.deliveries.Load(), h.finals.Load(), letters, h.renewals.Load(), h.vanished.Load())
}
