// Package storetest checks a store.State and its Copy against a map, on any store.Database. Only
// tests import it.
package storetest

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/sql/store"
)

// Node is the machine on which the task runs.
type Node interface {
	// Open returns the local store.
	Open() (store.Database, error)
	// Disturb does something to the local store that it may not survive, such as a crash.
	Disturb(rng *rand.Rand)
}

const (
	retention = time.Hour
	plain     = -1 << 40 // the bucket that stands for the Space in the model
)

type key struct {
	bucket int64
	name   string
}

// contents is what the State should hold.
type contents struct {
	values map[key]string
	expiry int64
}

func (c contents) clone() contents { return contents{maps.Clone(c.values), c.expiry} }

type logRecord struct {
	offset, time int64
	key, value   []byte
}

// flight is a commit that is not durable yet.
type flight struct {
	store.Committed
	records []logRecord
	after   contents
}

// Coverage counts the situations that a run has been in.
type Coverage struct{ Full, Trims, Lost, Continued, Rebuilt int }

type model struct {
	testing.TB
	*Coverage
	rng    *rand.Rand
	node   Node
	memory *store.Memory
	now    int64
	// names and plainNames are the numbers of keys in a bucket and in the Space.
	names, plainNames int

	log        []logRecord
	start, end int64

	current, durable contents
	flights          []flight
	copy             *store.Copy
	state            *store.State
}

// Run makes random changes, commits, crashes and compactions, and compares every result with a map.
func Run(t testing.TB, seed uint64, steps int, node Node, coverage *Coverage) {
	rng := rand.New(rand.NewPCG(seed, 1))
	m := &model{
		TB: t, Coverage: coverage, rng: rng, node: node, durable: contents{map[key]string{}, -5},
		memory: store.NewMemory([]int64{1, 20 << 10, 1 << 30}[seed%3]),
		names:  []int{10, 200}[rng.IntN(2)], plainNames: []int{4, 1000}[rng.IntN(2)],
	}
	m.restart()
	for range steps {
		if err := m.step(); err != nil {
			m.lost(err)
			m.restart()
		}
	}
	m.restart()
	for k := range m.current.values {
		if err := m.get(k); err != nil {
			m.lost(err)
			break
		}
	}
	m.close()
	if used := m.memory.Used(); used != 0 {
		t.Errorf("%d bytes are in use after everything was closed", used)
	}
}

func (m *model) lost(err error) {
	m.Lost++
	if !errors.Is(err, store.ErrLost) {
		m.Fatal(err)
	}
}

func (m *model) step() error {
	m.now += m.rng.Int64N(100)
	switch n := m.rng.IntN(1000); {
	case n < 400:
		m.put(m.key())
	case n < 500:
		m.delete(m.key())
	case n < 780:
		return m.get(m.key())
	case n < 810:
		return m.scan()
	case n < 815:
		m.expire()
	case n < 900:
		_, err := m.state.Maintain()
		if m.state.Full() {
			m.Full++
		}
		return err
	case n < 930:
		return m.commit()
	case n < 965:
		m.land()
	case n < 993:
		return m.feed(m.copy.Next()+m.rng.Int64N(100), m.rng.IntN(2) == 0)
	case n < 997:
		m.compact()
	case n < 998:
		m.restart()
	default:
		m.node.Disturb(m.rng)
	}
	return m.state.Err()
}

func (m *model) key() key {
	k, n := key{bucket: m.current.expiry + m.rng.Int64N(4)}, m.rng.IntN(m.names)
	if m.rng.IntN(2) == 0 {
		k.bucket, n = plain, m.rng.IntN(m.plainNames)
	}
	if n > 0 { // keys that are prefixes of others, or that differ only after 8 bytes
		k.name = fmt.Sprint([]string{"", "\x00", "\xff\xff", "a long prefix"}[n%4], n/4)
	}
	return k
}

func (m *model) put(k key) {
	size := m.rng.IntN([]int{1, 8, 8, 300}[m.rng.IntN(4)])
	if m.rng.IntN(1000) == 0 {
		size = m.rng.IntN(80_000)
	}
	value := bytes.Repeat([]byte{byte(m.rng.Uint32())}, size)
	m.current.values[k] = string(value)
	if k.bucket == plain {
		m.state.Space(3).Put([]byte(k.name), value)
	} else {
		m.state.Buckets(3).Put(k.bucket, []byte(k.name), value)
	}
}

func (m *model) delete(k key) {
	delete(m.current.values, k)
	if k.bucket == plain {
		m.state.Space(3).Delete([]byte(k.name))
	} else {
		m.state.Buckets(3).Delete(k.bucket, []byte(k.name))
	}
}

func (m *model) get(k key) error {
	got, found := m.state.Buckets(3).Get(k.bucket, []byte(k.name))
	if k.bucket == plain {
		got, found = m.state.Space(3).Get([]byte(k.name))
	}
	if want, exists := m.current.values[k]; m.state.Err() == nil && (found != exists || string(got) != want || found && got == nil) {
		m.Fatalf("%#v: got %.20q, %v; want %.20q, %v", k, got, found, want, exists)
	}
	return m.state.Err()
}

// next returns the model's first key of a bucket that is not below from.
func (m *model) next(from key) (first key, found bool) {
	for k := range m.current.values {
		if k.bucket == from.bucket && k.name >= from.name && (!found || k.name < first.name) {
			first, found = k, true
		}
	}
	return first, found
}

// scan visits a part of a bucket, and changes it on the way.
func (m *model) scan() error {
	from, limit := m.key(), m.rng.IntN(40)
	from.bucket = max(from.bucket, m.current.expiry)
	buckets := m.state.Buckets(3)
	done := buckets.Scan(from.bucket, []byte(from.name), func(name, value []byte) bool {
		want, found := m.next(from)
		if m.state.Err() == nil && (!found || string(name) != want.name || string(value) != m.current.values[want]) {
			m.Fatalf("scan from %#v: got %q, want %#v, %v", from, name, want, found)
		}
		from.name = want.name + "\x00"
		switch m.rng.IntN(5) {
		case 0:
			m.delete(want)
		case 1:
			m.put(m.key())
		case 2:
			m.delete(m.key())
		}
		limit--
		return limit > 0
	})
	if missed, found := m.next(from); done && found && m.state.Err() == nil {
		m.Fatalf("the scan ended before %#v", missed)
	}
	first, found := buckets.First(plain)
	for k := range m.current.values {
		if k.bucket != plain && (!found || first > k.bucket) {
			m.Fatalf("the first bucket is %d, %v, but there is %#v", first, found, k)
		}
	}
	if found && first < m.current.expiry {
		m.Fatalf("the bucket %d has expired, but exists", first)
	}
	return m.state.Err()
}

func (m *model) expire() {
	m.current.expiry += m.rng.Int64N(3)
	m.state.Buckets(3).Expire(m.current.expiry)
	maps.DeleteFunc(m.current.values, func(k key, _ string) bool { return k.bucket != plain && k.bucket < m.current.expiry })
}

func (m *model) commit() (err error) {
	f, seen, changed := flight{after: m.current.clone()}, map[string]bool{}, m.state.Changed()
	f.Committed, err = m.state.Commit(func(key, value []byte) {
		if seen[string(key)] {
			m.Fatalf("one commit has the key %q twice", key)
		}
		seen[string(key)] = true
		f.records = append(f.records, logRecord{key: bytes.Clone(key), value: bytes.Clone(value)})
	})
	if err == nil && changed != (len(seen) > 0) {
		m.Fatalf("Changed is %v, and the commit has %d records", changed, len(seen))
	}
	if err == nil {
		m.flights = append(m.flights, f)
	}
	return err
}

// land makes the oldest commit in flight durable.
func (m *model) land() {
	if len(m.flights) == 0 {
		return
	}
	f := m.flights[0]
	for _, r := range f.records {
		r.offset, r.time = m.end, m.now
		m.log, m.end = append(m.log, r), m.end+1
	}
	if f.Trim > m.start {
		m.Trims++
		m.start, m.log = f.Trim, m.log[m.index(f.Trim):]
	}
	m.flights, m.durable = m.flights[1:], f.after
	m.state.Durable(f.Number, m.end)
}

func (m *model) index(offset int64) int {
	i, _ := slices.BinarySearchFunc(m.log, offset, func(r logRecord, offset int64) int { return cmp.Compare(r.offset, offset) })
	return i
}

// compact keeps the last record of each key, unless that is an old tombstone.
func (m *model) compact() {
	last := map[string]int64{}
	for _, r := range m.log {
		last[string(r.key)] = r.offset
	}
	m.log = slices.DeleteFunc(m.log, func(r logRecord) bool {
		return last[string(r.key)] != r.offset || r.value == nil && m.now-r.time >= retention.Milliseconds()
	})
}

// feed gives the Copy the records before an offset.
func (m *model) feed(to int64, flush bool) error {
	if m.copy.Next() < m.start {
		m.Fatalf("the log was trimmed to %d, past the Copy at %d", m.start, m.copy.Next())
	}
	to = min(to, m.end)
	for _, r := range m.log[m.index(m.copy.Next()):m.index(to)] {
		m.copy.Apply(r.offset, r.key, r.value)
	}
	if err := m.copy.Advance(to, m.end, m.now); err != nil || !flush && !m.copy.Due(m.now) {
		return err
	}
	return m.copy.Flush(m.now)
}

func (m *model) close() {
	if m.state != nil {
		m.state.Close()
	}
	if m.copy != nil {
		m.copy.Close()
	}
	m.state, m.copy = nil, nil
}

// restart loses all that is in memory. Sometimes the task stays down for longer than tombstones last.
func (m *model) restart() {
	if m.rng.IntN(4) == 0 {
		m.now += retention.Milliseconds()
		m.compact()
	}
	for range 20 {
		m.close()
		m.flights, m.current = nil, m.durable.clone()
		err := m.open()
		if err == nil {
			return
		}
		m.lost(err)
	}
	m.Fatal("the State cannot be opened")
}

func (m *model) open() error {
	db, err := m.node.Open()
	if err != nil {
		return err
	}
	id, log := store.CopyID{Shard: 7, Kind: store.TaskCopy, Owner: 1}, store.Log{Start: m.start, End: m.end, TombstoneRetention: retention}
	if m.copy, err = store.OpenCopy(db, id, m.memory, log, m.now); err != nil {
		return err
	}
	if m.copy.Next() > m.start {
		m.Continued++
	} else if m.end > 0 {
		m.Rebuilt++
	}
	err = m.feed(m.end, true)
	if err == nil {
		m.state, err = store.Open(m.memory, m.copy)
	}
	return err
}

// Check fails the test unless every situation has occurred.
func (c *Coverage) Check(t testing.TB) {
	t.Logf("%+v", *c)
	if min(c.Full, c.Trims, c.Lost, c.Continued, c.Rebuilt) == 0 {
		t.Error("the runs missed a situation")
	}
}
