package lease

import (
	"bytes"
	"errors"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

// modelRecord is the model's state of one record.
type modelRecord struct {
	member                    string         // the lock holder
	until                     record.LogTime // end of the lock or of the backoff
	failures                  int32
	done, deadLettering, dead bool
}

func (r *modelRecord) available() bool { return !r.done && !r.deadLettering && r.until == 0 }

// shareModel compares a share with a table of records. One replica runs continuously, and the
// other is restored from its checkpoints.
type shareModel struct {
	*testing.T
	rand     *rand.Rand
	now      record.LogTime
	start    record.Offset
	settings ShareSettings
	records  [60]modelRecord
	replicas [2]*Shares
	disks    [2]map[string][]byte
}

// modelBase is the offset of the first record, chosen so that the model's records span a chunk
// boundary.
const modelBase = 3*chunkSize - 30

var modelKey = ShareKey{"g", 7}

func (m *shareModel) bounds(record.PartitionID) (start, end record.Offset, ok bool) {
	return m.start, modelBase + record.Offset(len(m.records)), true
}

func (m *shareModel) removedEnd(record.PartitionID) record.Offset { return m.start }

func (m *shareModel) share() *Share { return m.replicas[0].Lookup(modelKey) }

func (m *shareModel) apply(c ShareCommand) ShareResult {
	var results [2]ShareResult
	for i, s := range m.replicas {
		decoded, err := DecodeShareCommand(c.AppendTo(nil))
		if err != nil {
			m.Fatal(err)
		}
		results[i] = s.Apply(m.now, decoded, func(*Share) {})
	}
	if !reflect.DeepEqual(results[0], results[1]) || results[0].Err != nil { //nolint:govet // the errors must be nil
		m.Fatalf("%+v: %+v", c, results)
	}
	return results[0]
}

func (m *shareModel) someRange() (Range, []modelRecord) {
	i := m.rand.IntN(len(m.records))
	n := min(1+m.rand.IntN(1+m.rand.IntN(12)), len(m.records)-i)
	return Range{modelBase + record.Offset(i), modelBase + record.Offset(i+n-1)}, m.records[i : i+n]
}

func (m *shareModel) fail(r *modelRecord, rejected bool) {
	r.member, r.until = "", 0
	r.failures++
	switch {
	case r.done:
	case rejected || r.failures > m.settings.DeliveryLimit:
		r.deadLettering, r.done, r.dead = m.settings.DeadLetter, !m.settings.DeadLetter, !m.settings.DeadLetter
	case m.settings.Retry.First > 0:
		r.until = m.now + record.LogTime(m.settings.Retry.First<<(r.failures-1))
	}
}

func (m *shareModel) take(member string) {
	span, records := m.someRange()
	want, got := map[record.Offset]int32{}, map[record.Offset]int32{}
	for i := range records {
		if r := &records[i]; r.available() {
			r.member, r.until, want[span.First+record.Offset(i)] = member, m.now+100, r.failures+1
		}
	}
	for _, a := range m.apply(&Exchange{
		Share:    m.share().id,
		Member:   member,
		LockMs:   100,
		Settings: &m.settings,
		Take:     []Range{span},
	}).Acquired {
		for o := a.First; o <= a.Last; o++ {
			got[o] = a.Delivery
		}
	}
	if !maps.Equal(got, want) {
		m.Fatalf("of %v: acquired %v, want %v", span, got, want)
	}
}

func (m *shareModel) acknowledge(member string) {
	span, records := m.someRange()
	verdict := AckType(1 + m.rand.IntN(4))
	refused := slices.ContainsFunc(records, func(r modelRecord) bool { return r.member != member })
	err := m.apply(&Exchange{Share: m.share().id, Member: member, LockMs: 100, Acks: []Ack{{span, verdict}}}).AckErr
	if errors.Is(err, ErrNotAcquired) != refused {
		m.Fatalf("%s acknowledges %+v: %v", member, records, err)
	}
	for i := 0; i < len(records) && !refused; i++ {
		switch r := &records[i]; verdict {
		case AckAccept:
			*r = modelRecord{done: true}
		case AckRenew:
			r.until = m.now + 100
		default:
			m.fail(r, verdict == AckReject)
		}
	}
}

// each applies a change to every record that satisfies a condition, and returns how many
// records did.
func (m *shareModel) each(is func(*modelRecord) bool, change func(*modelRecord)) (n int64) {
	for i := range m.records {
		if is(&m.records[i]) {
			change(&m.records[i])
			n++
		}
	}
	return n
}

func (m *shareModel) step() {
	member := []string{"a", "b"}[m.rand.IntN(2)]
	switch n := m.rand.IntN(100); {
	case n < 25:
		m.take(member)
	case n < 75:
		m.acknowledge(member)
	case n < 85:
		m.now += record.LogTime(m.rand.IntN(40))
		for _, s := range m.replicas {
			if at, ok := s.NextDeadline(); ok && at <= m.now {
				s.Tick(m.now, func(*Share) {})
			}
		}
		m.each(func(r *modelRecord) bool { return r.member != "" && r.until <= m.now }, func(r *modelRecord) { m.fail(r, false) })
		m.each(func(r *modelRecord) bool { return r.until <= m.now }, func(r *modelRecord) { r.until = 0 })
	case n < 88:
		m.apply(&ReleaseLocks{m.share().id, member})
		m.each(func(r *modelRecord) bool { return r.member == member }, func(r *modelRecord) { m.fail(r, false) })
	case n < 91:
		m.apply(&SettleLetters{Share: m.share().id, Through: 1 << 40})
		m.each(func(r *modelRecord) bool { return r.deadLettering }, func(r *modelRecord) {
			r.deadLettering, r.dead, r.done = false, !r.done, true
		})
	case n < 92:
		want := m.each(func(r *modelRecord) bool { return r.dead }, func(r *modelRecord) { *r = modelRecord{} })
		if got := m.apply(&RedriveShares{"g"}).Redriven; got != want {
			m.Fatalf("redriven %d, want %d", got, want)
		}
	case n < 93: // retention
		m.records[m.start-modelBase].done, m.records[m.start-modelBase].dead = true, false
		m.start++
		m.take(member)
	case n < 94:
		m.seek()
	default:
		m.checkpoint()
	}
}

func (m *shareModel) seek() {
	span, _ := m.someRange()
	c, to := &SeekShare{modelKey, span.First}, max(span.First, m.start)-modelBase
	if slices.ContainsFunc(m.records[:to], func(r modelRecord) bool { return r.deadLettering && !r.done }) {
		for _, s := range m.replicas {
			if err := s.Apply(m.now, c, func(*Share) {}).Err; !errors.Is(err, ErrLettersWait) {
				m.Fatalf("a seek past a waiting dead letter: %v", err)
			}
		}
		return
	}
	m.apply(c)
	for i := range m.records[:to] {
		m.records[i] = modelRecord{done: true, dead: m.records[i].dead}
	}
	clear(m.records[to:])
}

func (m *shareModel) checkpoint() {
	for i, s := range m.replicas {
		s.Freeze()
		s.EncodePages(func(key, value []byte) {
			m.disks[i][string(key)] = value
			if value == nil {
				delete(m.disks[i], string(key))
			}
		}, func() bool { return true })
	}
	if !maps.EqualFunc(m.disks[0], m.disks[1], bytes.Equal) {
		m.Fatalf("the replicas differ:\n%q\n%q", m.disks[0], m.disks[1])
	}
	s := NewShares(m.bounds, m.removedEnd)
	var err error
	for key, value := range m.disks[1] {
		err = errors.Join(err, s.RestorePage([]byte(key), value))
	}
	if err = errors.Join(err, s.Restored()); err != nil {
		m.Fatal(err)
	}
	m.replicas[1] = s
}

func (m *shareModel) checkProgress() {
	count := func(is func(*modelRecord) bool) int64 { return m.each(is, func(*modelRecord) {}) }
	want := Progress{
		Start:         modelBase,
		Lag:           count(func(r *modelRecord) bool { return !r.done }),
		Locked:        count(func(r *modelRecord) bool { return r.member != "" }),
		Retrying:      count(func(r *modelRecord) bool { return r.member == "" && r.until > 0 }),
		DeadLettering: count(func(r *modelRecord) bool { return r.deadLettering }),
		Archived:      count(func(r *modelRecord) bool { return r.dead }),
	}
	for i := 0; i < len(m.records) && m.records[i].done; i++ {
		want.Start++
	}
	if got := m.replicas[0].Progress(m.share()); got != want {
		m.Fatalf("progress %+v, want %+v", got, want)
	}
}

func (m *shareModel) rewind(by record.LogTime) {
	m.now -= by
	for _, s := range m.replicas {
		s.RewindTime(m.now, by)
	}
	for i := range m.records {
		if r := &m.records[i]; r.until != 0 {
			r.until -= by
		}
	}
}

func TestSharesAgainstModel(t *testing.T) {
	for seed := range uint64(120) {
		m := &shareModel{T: t, rand: rand.New(rand.NewPCG(seed, 0)), now: 1, start: modelBase}
		m.settings.Settings = DefaultSettings()
		m.settings.DeliveryLimit, m.settings.DeadLetter = int32(seed%5), seed%2 == 0
		m.settings.Retry = Retry{First: int64(seed % 3 * 10), Factor: 2000}
		for i := range m.replicas {
			m.replicas[i], m.disks[i] = NewShares(m.bounds, m.removedEnd), map[string][]byte{}
		}
		m.apply(&OpenShare{ShareKey: modelKey})
		for i := range 600 {
			m.step()
			if i%100 == 99 {
				m.rewind(m.now / 2)
			}
			m.checkProgress()
		}
		m.apply(&DropShares{Group: "g"})
		m.checkpoint()
		if len(m.disks[0]) != 1 {
			t.Fatalf("seed %d: a dropped share leaves pages: %q", seed, m.disks[0])
		}
	}
}

// FuzzShareCommand applies whatever decodes to a share with locks.
func FuzzShareCommand(f *testing.F) {
	take := &Exchange{Share: 2, Member: "a", LockMs: 10, Skip: []Range{{0, 1}}, Take: []Range{{2, 9}, {20, 9000}}}
	for _, c := range []ShareCommand{
		take,
		&OpenShare{modelKey, 5, true},
		&ReleaseLocks{2, "a"},
		&SettleLetters{2, 1, nil},
		&SettleLetters{2, 1, []Delivery{DeliveredTo(9)}},
		&RedriveShares{"g"},
		&DropShares{"g", []record.PartitionID{7}},
		&SeekShare{modelKey, 5},
		&Exchange{Share: 2, Member: "a", Settings: &ShareSettings{}, Acks: []Ack{{Range{2, 3}, AckReject}, {Range{5, 5}, AckRenew}}},
	} {
		f.Add(c.AppendTo(nil))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := DecodeShareCommand(b)
		if err != nil {
			return
		}
		if again, err := DecodeShareCommand(c.AppendTo(nil)); err != nil || !reflect.DeepEqual(c, again) {
			t.Fatalf("%+v is read back as %+v, %v", c, again, err)
		}
		s := NewShares(func(record.PartitionID) (record.Offset, record.Offset, bool) { return 0, 10_000, true },
			func(record.PartitionID) record.Offset { return 0 })
		for _, c := range []ShareCommand{&OpenShare{ShareKey: modelKey}, take, c} {
			s.Apply(1, c, func(x *Share) {
				if p := s.Progress(x); p.Locked+p.Retrying+p.DeadLettering != x.set.held {
					t.Fatalf("%+v, but %d are held", p, x.set.held)
				}
			})
		}
	})
}
