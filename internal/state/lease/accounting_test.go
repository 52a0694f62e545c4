package lease

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// accountText formats an account with one line for each count and each range.
func accountText(a removal.Account) string {
	var out strings.Builder
	fmt.Fprintf(&out, "%d received, %d held, %d acknowledged, complete from %d\n", a.Received, a.Held, a.Acknowledged, a.History.CompleteFrom)
	for _, c := range a.Removed {
		fmt.Fprintln(&out, c.Messages, strings.TrimSpace(fmt.Sprint(c.Reason, " ", c.Outcome)))
	}
	for _, r := range a.History.Ranges {
		fmt.Fprintf(&out, "[%d %d] %s\n", r.First, r.Last, r.Reason)
	}
	return out.String()
}

// accounting runs the script commands about counters.
func (h *harness) accounting(w []string) string {
	switch w[0] {
	case "start-accounting":
		h.s.StartAccounting()
	case "letters-arrive":
		for _, d := range slices.Clone(h.set.Deaths(0, 100)) {
			h.s.SettleDead(h.now, h.set, d.Number, 0, DeliveredTo(9))
		}
	case "account":
		a, ok := h.s.Account(h.set)
		if !ok {
			return "not counted\n"
		}
		return accountText(a)
	}
	return ""
}

// counting returns a harness that has run the given commands on a queue that counts.
func counting(t *testing.T, queue string, commands ...string) *harness {
	h := &harness{t: t}
	for _, c := range append([]string{queue, "start-accounting"}, commands...) {
		h.run(strings.Fields(c))
	}
	return h
}

func wantAccount(t *testing.T, h *harness, want string) {
	t.Helper()
	if got := h.run([]string{"account"}); got != want {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}
}

func TestPurgeDoesNotTakeEarlierOutcomes(t *testing.T) {
	h := counting(t, "queue dlx", "append n=10", "consumer a", "commit", "deliver most=5", "accept a 0 2", "reject a 3", "purge")
	for !h.d.Idle() { // one item of each list at a time
		c := h.d.Take(1)
		h.s.Apply(h.now, false, &Report{Changes: []Change{c}, WithReasons: true}, &h.fx)
		h.d.Applied(&c)
	}
	wantAccount(t, h, "10 received, 3 held, 2 acknowledged, complete from 0\n5 purged\n[5 9] purged\n")
	h.run([]string{"letters-arrive"})
	wantAccount(t, h, "10 received, 2 held, 2 acknowledged, complete from 0\n1 rejected dead_lettered\n5 purged\n[5 9] purged\n[3 3] rejected\n")
}

func TestEachReasonIsCounted(t *testing.T) {
	h := counting(t, "queue limit=0", "append n=10", "expire", "consumer a", "commit", "deliver most=3", "reject a 1", "commit",
		"count a 2", "accept a 3", "commit", "discard 5", "commit")
	h.s.Delete(h.now, h.set, 9)
	h.s.RemoveBelow(h.now, h.set, 7, removal.Retention)
	h.s.SkipTo(h.set, 20)
	wantAccount(t, h, `10 received, 2 held, 1 acknowledged, complete from 0
1 expired dropped
1 rejected dropped
1 delivery_limit dropped
2 deleted
2 retention
[0 0] expired
[1 1] rejected
[2 2] delivery_limit
[5 5] deleted
[9 9] deleted
[4 4] retention
[6 6] retention
`)
}

func TestRemovalsBeforeAccountingAreUnknown(t *testing.T) {
	h := &harness{t: t}
	for _, c := range []string{"queue", "append n=10", "discard 0 4", "commit"} {
		h.run(strings.Fields(c))
	}
	wantAccount(t, h, "not counted\n")
	h.run([]string{"append", "n=2"})
	h.run([]string{"discard", "11"})
	late, err := Decode((&Report{Changes: []Change{h.d.Take(10)}}).AppendTo(nil)) // encoded before the start, applied after it
	if err != nil {
		t.Fatal(err)
	}
	h.s.StartAccounting()
	h.s.Apply(h.now, false, late.(*Report), &h.fx)
	wantAccount(t, h, "12 received, 9 held, 0 acknowledged, complete from 12\n3 unknown\n")
}

func TestLedgerIsCheckpointed(t *testing.T) {
	h := counting(t, "queue", "append n=3", "purge", "commit")
	disk := map[string][]byte{}
	save := func() {
		h.s.Freeze()
		h.s.EncodePages(func(key, value []byte) { disk[string(key)] = value }, func() bool { return true })
		maps.DeleteFunc(disk, func(_ string, value []byte) bool { return value == nil })
	}
	save()
	h.s = New(nil)
	for key, value := range disk {
		if err := h.s.RestorePage([]byte(key), value); err != nil {
			t.Fatal(err)
		}
	}
	if err := h.s.Restored(); err != nil {
		t.Fatal(err)
	}
	h.set = h.s.Lookup(1)
	wantAccount(t, h, "3 received, 0 held, 0 acknowledged, complete from 0\n3 purged\n[0 2] purged\n")
	h.s.Drop(1)
	save()
	if len(disk) != 1 {
		t.Errorf("%d pages are left, want only that of StartAccounting", len(disk))
	}
}

// Acknowledging costs the same allocations with and without accounting, and writes no ledger.
func TestAccountingAddsNoAllocation(t *testing.T) {
	allocations := func(accounting bool) float64 {
		s, settings, fx := New(nil), DefaultSettings(), &Effects{}
		if accounting {
			s.StartAccounting()
		}
		set := s.Define(1, 0, &settings)
		d, c := NewDispatcher(set, 1), &Consumer{Holder: &Holder{}, NoAck: true}
		if err := d.Add(c, -1); err != nil {
			t.Fatal(err)
		}
		var encoded []byte
		n := testing.AllocsPerRun(500, func() {
			s.Append(set, Batch{Range: Range{set.next, set.next}, TTL: -1})
			d.Appended(0, set.next-1)
			w, _ := d.Next()
			d.Assign(w, Found{Offset: w.From}, nil)
			r := Report{Changes: []Change{d.Take(100)}, WithReasons: accounting}
			encoded = r.AppendTo(encoded[:0])
			decoded, _ := Decode(encoded)
			s.Apply(1, false, decoded.(*Report), fx)
			d.Applied(&r.Changes[0])
			fx.Reset()
		})
		if set.FirstUnsettled() < 499 || set.ledger != nil {
			t.Errorf("settled up to %d, with the ledger %v", set.FirstUnsettled(), set.ledger)
		}
		return n
	}
	if with, without := allocations(true), allocations(false); with != without {
		t.Errorf("%v allocations with accounting, %v without", with, without)
	}
}

func TestShareAccount(t *testing.T) {
	var start, markers record.Offset
	s := NewShares(func(record.PartitionID) (record.Offset, record.Offset, bool) { return start, 120, true },
		func(record.PartitionID) record.Offset { return start - markers })
	s.StartAccounting()
	apply := func(c ShareCommand) {
		t.Helper()
		decoded, err := DecodeShareCommand(c.AppendTo(nil))
		if err != nil || s.Apply(5, decoded, func(*Share) {}).Err != nil {
			t.Fatal(c, err)
		}
	}
	want := func(text string) {
		t.Helper()
		if a, _ := s.Account(5, s.Lookup(modelKey)); accountText(a) != text {
			t.Errorf("got:\n%swant:\n%s", accountText(a), text)
		}
	}
	settings := ShareSettings{Settings: DefaultSettings()}
	settings.DeadLetter = true
	apply(&OpenShare{ShareKey: modelKey, From: 100})
	apply(&Exchange{Share: 2, Member: "a", LockMs: 100, Settings: &settings, Skip: []Range{{100, 100}}, Take: []Range{{101, 105}}})
	apply(&Exchange{Share: 2, Member: "a", Acks: []Ack{{Range{101, 103}, AckAccept}, {Range{104, 105}, AckReject}}})
	apply(&SettleLetters{2, 2, []Delivery{DeliveredTo(9), settings.Undelivered()}})
	const rejected = "1 rejected dead_lettered\n1 rejected undeliverable\n"
	want("19 received, 14 held, 3 acknowledged, complete from 100\n" + rejected + "[104 104] rejected\n[105 105] rejected\n")
	apply(&RedriveShares{"g"})
	want("21 received, 16 held, 3 acknowledged, complete from 106\n" + rejected)
	start = 110
	lost := "21 received, 10 held, 3 acknowledged, complete from 106\n" + rejected + "6 retention\n[104 109] retention\n"
	want(lost)
	apply(&ReleaseLocks{Share: 2})
	want(lost)
	start, markers = 112, 2
	lost = "19 received, 8 held, 3 acknowledged, complete from 106\n" + rejected + "6 retention\n[104 109] retention\n"
	want(lost)
	apply(&ReleaseLocks{Share: 2})
	want(lost)
}
