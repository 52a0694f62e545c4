package lease

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
	"github.com/polylog-mq/polylog/internal/testkit/script"
)

// TestScripts runs testdata/*.txt: commands to a set and its dispatcher, with the expected
// output. Outcomes take effect at "commit", which applies the dispatcher's decisions as the log
// would. "restart" is a leader change, and "stop" precedes a planned one.
func TestScripts(t *testing.T) {
	script.Run(t, "testdata/*.txt", func(t *testing.T) func(*script.Command) string {
		h := &harness{t: t}
		return func(c *script.Command) string {
			var out strings.Builder
			for _, line := range append([]string{c.Text}, c.Body...) {
				out.WriteString(h.run(strings.Fields(line)))
			}
			return out.String()
		}
	})
}

type harness struct {
	t           *testing.T
	s           *State
	set         *Set
	d           *Dispatcher
	term        record.Term
	now         record.LogTime
	levels      map[record.Offset]uint8 // priority of each existing record
	consumers   map[string]*Consumer
	holders     map[string]*Holder
	leases      map[string]ID // the latest lease id, by record and holder
	fx          Effects
	keys        map[record.Offset]string
	timedLeases map[string]ID // the latest lease id, by owner and record
}

// number reads name=n of the words, or returns a default.
func number(words []string, name string, def int64) int64 {
	for _, w := range words {
		if v, ok := strings.CutPrefix(w, name+"="); ok {
			if _, err := fmt.Sscan(v, &def); err != nil {
				panic(err)
			}
		}
	}
	return def
}

// word returns the value of name=value, "" if there is none.
func word(words []string, name string) string {
	for _, w := range words {
		if v, ok := strings.CutPrefix(w, name+"="); ok {
			return v
		}
	}
	return ""
}

func (h *harness) run(w []string) string {
	switch w[0] {
	case "queue":
		h.begin(w)
	case "configure":
		h.configure(w)
	case "append":
		h.append(w)
	case "consumer":
		return h.consumer(w)
	case "grant":
		h.d.Grant(h.consumers[w[1]], number(w, "credit", 1))
	case "cancel":
		h.d.Remove(h.consumers[w[1]])
	case "deliver":
		return h.deliver(int(number(w, "most", 100)))
	case "accept", "release", "count", "reject", "unsent":
		return h.verdict(w)
	case "end":
		h.d.End(h.holders[w[1]])
	case "expire":
		return h.expire(w)
	case "purge":
		return fmt.Sprintf("%d purged\n", h.d.Purge())
	case "discard":
		return h.discard(w[1:])
	case "commit":
		return h.commit(int(number(w, "items", 1<<20)))
	case "refuse":
		h.d.Refused(new(h.d.Take(1 << 20)))
	case "annotate":
		return h.annotate(w)
	case "annotations":
		return h.annotations()
	case "restart":
		h.open()
	case "stop":
		h.d.Stop()
	case "free":
		o := record.Offset(number(w, "at", 0))
		h.s.Free(h.set, o)
		h.d.Free(h.levels[o], o)
	case "time":
		h.now += record.LogTime(number(w, "ms", 0))
	case "state":
		return h.state()
	case "lend", "settle", "extend", "claim", "tick", "loans", "reload":
		return h.timedLease(w)
	case "start-accounting", "letters-arrive", "account":
		return h.accounting(w)
	default:
		h.t.Fatalf("no such command: %v", w)
	}
	return ""
}

// discard settles records by their offsets, and tells which are ready afterwards.
func (h *harness) discard(offsets []string) string {
	var list []Found
	for _, w := range offsets {
		var f Found
		if _, err := fmt.Sscan(w, &f.Offset); err != nil {
			panic(err)
		}
		list = append(list, f)
	}
	out := fmt.Sprintf("%d discarded\n", h.d.Discard(list, removal.Deleted))
	h.set.EachReady(0, 100, func(r Range) bool {
		out += fmt.Sprintf("%d to %d were ready\n", r.First, r.Last)
		return true
	})
	return out
}

func (h *harness) begin(w []string) {
	s := DefaultSettings()
	s.MaxPriority = uint8(number(w, "levels", 0))
	s.DeliveryLimit = int32(number(w, "limit", -1))
	s.DeadLetter = slices.Contains(w, "dlx")
	s.SingleActive = slices.Contains(w, "single")
	s.Grouped = slices.Contains(w, "grouped")
	s.Fair = slices.Contains(w, "fair")
	s.InFlightLimit = int32(number(w, "inflight", 0))
	s.Retry = Retry{First: number(w, "retry", 0), Factor: 2000, Cap: 1000}
	s.MessageTTL = number(w, "ttl", -1)
	*h = harness{
		t:           h.t,
		s:           New(nil),
		now:         1000,
		levels:      map[record.Offset]uint8{},
		keys:        map[record.Offset]string{},
		timedLeases: map[string]ID{},
	}
	h.set = h.s.Define(1, 0, &s)
	h.open()
}

// configure changes the delivery limit and the backoff.
func (h *harness) configure(w []string) {
	s := *h.set.Settings()
	s.DeliveryLimit, s.Retry.First = int32(number(w, "limit", -1)), number(w, "retry", 0)
	h.s.Define(1, 0, &s)
	h.d.Configure()
}

func (h *harness) open() {
	h.term++
	h.d = NewDispatcher(h.set, h.term)
	h.consumers, h.holders, h.leases = map[string]*Consumer{}, map[string]*Holder{}, map[string]ID{}
}

func (h *harness) append(w []string) {
	n := record.Offset(number(w, "n", 1))
	b := Batch{Range: Range{h.set.next, h.set.next + n - 1}, TTL: number(w, "ttl", -1), Delay: number(w, "delay", 0)}
	level := uint8(number(w, "level", 0))
	for o := b.First; o <= b.Last; o++ {
		h.levels[o] = level
		h.keys[o] = word(w, "key")
	}
	h.s.Append(h.set, b)
	h.d.Appended(0, b.Last)
	h.d.Appended(level, b.Last)
}

func (h *harness) consumer(w []string) string {
	if h.holders[w[1]] == nil {
		h.holders[w[1]] = &Holder{}
	}
	c := &Consumer{
		Holder: h.holders[w[1]], Exclusive: slices.Contains(w, "exclusive"), NoAck: slices.Contains(w, "noack"),
		Priority: int32(number(w, "priority", 0)), User: w[1],
	}
	if err := h.d.Add(c, number(w, "credit", -1)); err != nil {
		return err.Error() + "\n"
	}
	h.consumers[w[1]] = c
	return ""
}

// find does what the broker does for a Want: it looks for the record.
func (h *harness) find(w Want) (record.Offset, bool) {
	o := w.From
	for o < w.Limit && h.levels[o] != w.Priority {
		o++
	}
	if o != w.From {
		h.d.Pass(w, min(o, w.Limit), h.d.Priorities() == 1)
		return 0, false
	}
	return o, !h.d.Blocked(w, h.found(o))
}

func (h *harness) found(o record.Offset) Found {
	f := Found{Offset: o, Size: 1}
	for _, c := range h.keys[o] {
		f.Group = f.Group<<8 | uint64(c)
	}
	return f
}

func (h *harness) deliver(most int) string {
	var out strings.Builder
	for most > 0 && h.d.HasDemand() {
		w, ok := h.d.Next()
		if !ok {
			break
		}
		o, found := h.find(w)
		if !found {
			continue
		}
		g, ok := h.d.Assign(w, h.found(o), nil)
		if !ok {
			out.WriteString("waits for leave\n")
			break
		}
		fmt.Fprintf(&out, "%d to %s", o, g.Consumer.User)
		if g.Redelivered {
			out.WriteString(" redelivered")
		}
		if g.Attempts > 0 {
			fmt.Fprintf(&out, " attempts=%d", g.Attempts)
		}
		if a := h.d.Annotations(o); len(a) > 0 {
			fmt.Fprintf(&out, " annotations=%s", a)
		}
		out.WriteString("\n")
		h.leases[fmt.Sprint(g.Consumer.User, o)] = g.Lease
		most--
	}
	return out.String()
}

func (h *harness) verdict(w []string) string {
	v := map[string]Outcome{"accept": Accept, "release": Release, "count": ReleaseCounted, "reject": Reject, "unsent": ReleaseUnsent}[w[0]]
	out := ""
	for _, o := range w[2:] {
		if !h.d.Settle(h.holders[w[1]], h.leases[w[1]+o], v) {
			out += o + " is not " + w[1] + "'s\n"
		}
	}
	return out
}

// expire expires the first record of every priority, regardless of its TTL.
func (h *harness) expire(w []string) string {
	for n := range h.d.Priorities() {
		want, ok := h.d.Head(uint8(n))
		for ok {
			if o, found := h.find(want); found {
				h.d.MarkDead(want, h.found(o), Expired, h.now+record.LogTime(number(w, "in", 0)))
				break
			}
			want, ok = h.d.Head(uint8(n))
		}
	}
	return ""
}

// commit logs what the dispatcher has decided.
func (h *harness) commit(items int) string {
	c := h.d.Take(items)
	decoded, err := Decode((&Report{Changes: []Change{c}, WithReasons: h.s.Accounting()}).AppendTo(nil))
	if err != nil {
		h.t.Fatal(err)
	}
	h.fx.Reset()
	h.s.Apply(h.now, false, decoded.(*Report), &h.fx)
	var out strings.Builder
	out.WriteString(h.effects())
	for _, d := range h.set.Deaths(0, 10) {
		fmt.Fprintf(&out, "%d dying: %s, number %d\n", d.Offset, d.Reason, d.Number)
	}
	h.d.Applied(&c)
	return out.String()
}

// effects passes the applied effects to the dispatcher and formats them.
func (h *harness) effects() string {
	var out strings.Builder
	for _, r := range h.fx.Requeued {
		h.d.Requeue(r)
	}
	for _, x := range h.fx.Gone {
		h.d.Gone(x.Offset)
	}
	for _, l := range h.fx.Delayed {
		fmt.Fprintf(&out, "%d in %d ms\n", l.Offset, l.Delay)
	}
	return out.String()
}

func (h *harness) state() string {
	return fmt.Sprintf("floor %d next %d, %d ready, %d leased, %d held\n",
		h.set.FirstUnsettled(), h.set.Next(), h.d.Ready(), h.d.Leased(), h.set.Held())
}
