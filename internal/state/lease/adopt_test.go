package lease

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

// handedOver returns a queue of three records under a new leader, and the old leader's leases
// of the first two. The given function runs as the old leader's last action.
func handedOver(t *testing.T, before func(*harness)) (*harness, []Held) {
	h := &harness{t: t}
	h.do("queue", "append n=3", "consumer a credit=2", "commit", "deliver")
	held := h.d.HeldBy(h.consumers["a"].Holder)
	slices.Reverse(held)
	before(h)
	h.do("commit", "restart")
	return h, held
}

func (h *harness) do(lines ...string) {
	for _, line := range lines {
		h.run(strings.Fields(line))
	}
}

// rest delivers all deliverable records and returns their redelivered flags by offset.
func (h *harness) rest() map[record.Offset]bool {
	given, c := map[record.Offset]bool{}, &Consumer{Holder: &Holder{}}
	for w, ok := h.d.Next(); ok; w, ok = h.d.Next() {
		if g, ok := h.d.Assign(w, Found{Offset: w.From}, c); ok {
			given[w.From] = g.Redelivered
		}
		h.commit(maxItems)
	}
	return given
}

func TestAdoptedLeasesGoOn(t *testing.T) {
	h, held := handedOver(t, func(h *harness) { h.d.ShrinkWindow() })
	owner, other := &Holder{}, &Holder{}
	if !h.d.Adopt(owner, held[0]) || !h.d.Adopt(owner, held[1]) || h.d.Adopt(other, held[1]) {
		t.Fatal("each record must be adopted once")
	}
	if h.d.Settle(other, held[0].ID, Accept) || !h.d.Settle(owner, held[0].ID, Accept) {
		t.Error("only its holder may settle an adopted lease")
	}
	if got := h.rest(); !maps.Equal(got, map[record.Offset]bool{2: false}) {
		t.Errorf("given beside the adopted records: %v", got)
	}
	if got := h.d.HeldBy(owner); !slices.Equal(got, held[1:]) {
		t.Errorf("the next leader would be offered %v, want %v", got, held[1:])
	}
	h.d.Settle(owner, held[1].ID, Release)
	if got := h.rest(); !maps.Equal(got, map[record.Offset]bool{1: true}) {
		t.Errorf("given after a release: %v", got)
	}
}

func TestSettledRecordsAreNotAdopted(t *testing.T) {
	h, held := handedOver(t, func(h *harness) {
		holder := h.consumers["a"].Holder
		h.d.Settle(holder, h.d.HeldBy(holder)[0].ID, Accept)
	})
	if h.d.Adopt(&Holder{}, held[1]) {
		t.Error("a settled record is adopted")
	}
}

// No record is delivered while the delivery window is being lowered. If the leadership transfer
// failed, such a record could later be delivered again without the redelivered flag.
func TestNothingIsGivenWhileTheWindowNarrows(t *testing.T) {
	handedOver(t, func(h *harness) {
		h.d.ShrinkWindow()
		w, _ := h.d.Next()
		if _, ok := h.d.Assign(w, Found{Offset: w.From}, h.consumers["a"]); ok {
			t.Error("a record is given")
		}
		if got := h.rest(); len(got) != 1 {
			t.Errorf("given afterwards: %v", got)
		}
	})
}
