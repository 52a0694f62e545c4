package lease

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

// returnsModel is a queue in which every outcome takes effect at once.
type returnsModel struct {
	h      *harness
	limit  int32
	ready  []record.Offset
	leased []record.Offset
	counts map[record.Offset]int32
	dead   []Dead
	// inLog are the changes that were taken and are not applied yet.
	inLog []Change
}

// TestReturnsAgainstModel checks that the order of deliveries, their counts and the dead letters do not
// depend on when the log applies or refuses the changes.
func TestReturnsAgainstModel(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 1))
		m := &returnsModel{h: &harness{t: t}, limit: rng.Int32N(5), counts: map[record.Offset]int32{}}
		kind := []string{"", "single", "grouped", "fair", "levels=2"}[seed%5]
		m.h.do(fmt.Sprintf("queue dlx limit=%d %s", m.limit, kind))
		for o := range record.Offset(30) {
			m.h.do(fmt.Sprintf("append key=k%d level=%d", o, rng.IntN(m.h.d.Priorities())))
			m.ready = append(m.ready, o)
		}
		m.h.do("consumer a credit=0")
		for n := range m.h.d.Priorities() {
			m.h.d.extendWindow(uint8(n), 0)
		}
		m.h.do("commit")
		for len(m.ready)+len(m.leased) > 0 {
			if err := m.step(rng); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
		}
		m.inLog = append(m.inLog, m.h.d.Take(maxItems))
		for len(m.inLog) > 0 {
			m.apply()
		}
		if got := m.h.set.Deaths(0, 30); !slices.Equal(got, m.dead) || m.h.d.pending != 0 || len(m.h.d.returning) > 0 {
			t.Fatalf("seed %d: dead letters %v, want %v; %d pending, returning %v", seed, got, m.dead, m.h.d.pending, m.h.d.returning)
		}
	}
}

func (m *returnsModel) step(rng *rand.Rand) error {
	switch n := rng.IntN(12); {
	case n < 4:
		return m.deliver()
	case n < 9 && len(m.leased) > 0:
		m.settle(rng.IntN(len(m.leased)), []string{"accept", "release", "count", "count", "count"}[n-4])
	case n == 9:
		m.inLog = append(m.inLog, m.h.d.Take(1+rng.IntN(4)))
	case n == 10 && len(m.inLog) > 0:
		m.apply()
	case n == 11 && len(m.inLog) > 0 && rng.IntN(3) == 0:
		m.h.d.Refused(&m.inLog[len(m.inLog)-1])
		m.inLog = m.inLog[:len(m.inLog)-1]
	}
	if got := m.h.d.Ready(); got != int64(len(m.ready)) {
		return fmt.Errorf("%d records are ready, want %v", got, m.ready)
	}
	return nil
}

func (m *returnsModel) deliver() error {
	m.h.d.Limit(m.h.consumers["a"], 1)
	got, want := strings.Replace(m.h.deliver(1), " redelivered", "", 1), ""
	if len(m.ready) > 0 {
		slices.Sort(m.ready)
		slices.SortStableFunc(m.ready, func(a, b record.Offset) int { return int(m.h.levels[b]) - int(m.h.levels[a]) })
		o := m.ready[0]
		m.ready, m.leased = m.ready[1:], append(m.leased, o)
		want = strings.Replace(fmt.Sprintf("%d to a attempts=%d\n", o, m.counts[o]), " attempts=0", "", 1)
	}
	if got != want {
		return fmt.Errorf("delivered %q, want %q", got, want)
	}
	return nil
}

func (m *returnsModel) settle(i int, outcome string) {
	o := m.leased[i]
	m.leased = slices.Delete(m.leased, i, i+1)
	m.h.do(fmt.Sprint(outcome, " a ", o))
	if outcome == "count" {
		m.counts[o]++
	}
	switch {
	case outcome == "accept":
	case m.counts[o] > m.limit:
		m.dead = append(m.dead, Dead{Number: uint64(len(m.dead) + 1), Offset: o, Reason: DeliveryLimit, Attempts: m.counts[o]})
	default:
		m.ready = append(m.ready, o)
	}
}

func (m *returnsModel) apply() {
	h := m.h
	h.fx.Reset()
	h.s.Apply(h.now, false, &Report{Changes: m.inLog[:1]}, &h.fx)
	h.effects()
	h.d.Applied(&m.inLog[0])
	m.inLog = m.inLog[1:]
}

// The old leader redelivered a record twice, and logged neither return.
func TestAdoptionLogsLostReturns(t *testing.T) {
	h := &harness{t: t}
	h.do("queue limit=2 dlx", "append n=2", "consumer a credit=1", "commit", "deliver")
	first := h.d.HeldBy(h.holders["a"])[0]
	h.do("count a 0", "grant a", "deliver", "count a 0", "grant a", "deliver")
	latest := h.d.HeldBy(h.holders["a"])[0]
	h.do("restart")
	owner := &Holder{}
	if !h.d.Adopt(owner, latest) || h.d.Adopt(owner, first) {
		t.Fatal("the latest lease must be adopted, and no other")
	}
	h.do("commit")
	if got := h.set.Attempts(0); got != 2 {
		t.Errorf("%d returns are logged, want 2", got)
	}
	h.d.Settle(owner, latest.ID, ReleaseCounted)
	if got := h.commit(maxItems); got != "0 dying: delivery_limit, number 1\n" {
		t.Errorf("after the third return: %q", got)
	}
}
