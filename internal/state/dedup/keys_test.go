package dedup

import (
	"encoding/binary"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/polylog-mq/polylog/internal/record"
)

func dumpOnce(t *Keys) map[uint64]string {
	d := map[uint64]string{}
	for i := range t.blocks {
		n := t.first + uint64(i)
		v, _ := t.encodePage(nil, n)
		d[n] = string(v)
	}
	return d
}

func restoredOnce(t failer, d map[uint64]string) *Keys {
	t.Helper()
	o := NewKeys()
	keys := slices.Sorted(maps.Keys(d))
	slices.Reverse(keys)
	for _, n := range keys {
		if err := o.RestorePage(binary.BigEndian.AppendUint64(nil, n), []byte(d[n])); err != nil {
			t.Fatal(err)
		}
	}
	if err := o.Restored(); err != nil {
		t.Fatal(err)
	}
	return o
}

type partitionKey struct {
	partition record.PartitionID
	key       Key
}

// keysTwin runs three implementations side by side: a table, a replica of it that restarts from
// checkpoints, and a model that never forgets a key.
type keysTwin struct {
	a, b  *Keys
	model map[partitionKey]First
	now   record.LogTime
	next  record.Offset
	disk  map[uint64]string
	want  map[uint64]string // expected pages of the checkpoint in progress
}

// send sends many batches, some with the fingerprint of others.
func (w *keysTwin) send(t *rapid.T) {
	for range rapid.IntRange(1, keysPerBlock).Draw(t, "batches") {
		n := rapid.IntRange(1, 3*keysPerBlock).Draw(t, "key")
		id := partitionKey{partition: record.PartitionID(n%2 + 1)}
		binary.LittleEndian.PutUint32(id.key[:], uint32(n%50)) // the bytes that form the fingerprint
		binary.LittleEndian.PutUint32(id.key[4:], uint32(n))
		first, known := w.model[id]
		known = known && w.now-first.Time < KeyWindowMs
		for _, tab := range []*Keys{w.a, w.b} {
			got, ok := tab.Find(w.now, id.partition, id.key)
			if ok != known || ok && got != first {
				t.Fatalf("key %d at %d: %+v %v, the model says %+v %v", n, w.now, got, ok, first, known)
			}
			if !ok {
				tab.Add(w.now, id.partition, id.key, w.next)
			}
		}
		if !known {
			w.model[id] = First{w.next, w.now}
			w.next++
		}
	}
}

func (w *keysTwin) tick(t *rapid.T) {
	w.now += record.LogTime(rapid.SampledFrom([]int64{
		1, 1000, KeyWindowMs / 2, KeyWindowMs - 1, KeyWindowMs, 2 * KeyWindowMs,
	}).Draw(t, "plus"))
	hold := rapid.IntRange(0, 4).Draw(t, "hold") == 0
	w.a.Tick(w.now, hold)
	w.b.Tick(w.now, hold)
	if at, ok := w.a.NextDeadline(); ok && at <= w.now {
		t.Fatalf("at %d the next deadline is %d", w.now, at)
	}
}

func (w *keysTwin) forget(t *rapid.T) {
	p := record.PartitionID(rapid.IntRange(1, 2).Draw(t, "partition"))
	w.a.Forget(w.now, p)
	w.b.Forget(w.now, p)
	maps.DeleteFunc(w.model, func(id partitionKey, _ First) bool { return id.partition == p })
}

func (w *keysTwin) cut(t *rapid.T) {
	if w.want == nil {
		w.want = dumpOnce(w.a)
		w.a.Freeze()
		return
	}
	left := rapid.IntRange(0, 2).Draw(t, "pages")
	done := w.a.EncodePages(func(key, value []byte) {
		n := binary.BigEndian.Uint64(key)
		w.disk[n] = string(value)
		if value == nil {
			delete(w.disk, n)
		}
	}, func() bool { left--; return left >= 0 })
	if !done {
		return
	}
	if !maps.Equal(w.disk, w.want) {
		t.Fatalf("the cut wrote %d pages, the state had %d, or others", len(w.disk), len(w.want))
	}
	w.want = nil
}

func TestKeysAgainstModel(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		w := &keysTwin{a: NewKeys(), b: NewKeys(), model: map[partitionKey]First{}, now: 1, disk: map[uint64]string{}}
		rt.Repeat(map[string]func(*rapid.T){
			"send": w.send, "send2": w.send, "tick": w.tick, "forget": w.forget, "cut": w.cut, "write": w.cut,
			"restart": func(t *rapid.T) { w.b = restoredOnce(t, dumpOnce(w.b)) },
			"": func(rt *rapid.T) {
				if !maps.Equal(dumpOnce(w.a), dumpOnce(w.b)) {
					rt.Fatal("a replica that restarted has other pages")
				}
				if len(w.a.blocks) == 0 && len(w.a.index)+len(w.a.forgotten) > 0 {
					rt.Fatalf("an empty table knows %d fingerprints and %d partitions", len(w.a.index), len(w.a.forgotten))
				}
			},
		})
	})
}

// Lookups still work after positions overflow the 32 bits that the index stores.
func TestKeyPositionsOverflow32Bits(t *testing.T) {
	o := NewKeys()
	o.first = 1<<32/keysPerBlock - 1
	for i := range uint32(3 * keysPerBlock) {
		key := Key{15: 1}
		binary.LittleEndian.PutUint32(key[:], i)
		o.Add(1000, 1, key, record.Offset(i))
	}
	for i := range uint32(3 * keysPerBlock) {
		key := Key{15: 1}
		binary.LittleEndian.PutUint32(key[:], i)
		if f, ok := o.Find(1000, 1, key); !ok || f.Base != record.Offset(i) {
			t.Fatalf("key %d: %+v %v", i, f, ok)
		}
	}
}

func FuzzRestoreOnce(f *testing.F) {
	o := NewKeys()
	for i := range byte(keysPerBlock + 5) {
		o.Add(1000+record.LogTime(i), 1, Key{i, 15: 1}, record.Offset(i))
	}
	for n, page := range dumpOnce(o) {
		f.Add(binary.BigEndian.AppendUint64(nil, n), []byte(page))
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		o := NewKeys()
		if o.RestorePage(key, value) != nil || o.Restored() != nil {
			return
		}
		if again := restoredOnce(t, dumpOnce(o)); !maps.Equal(dumpOnce(again), dumpOnce(o)) {
			t.Fatal("a second restore differs")
		}
	})
}

func BenchmarkOnce(b *testing.B) {
	o, n := NewKeys(), uint64(0)
	b.ReportAllocs()
	for b.Loop() {
		n++
		now := record.LogTime(n / 30) // 30,000 a second
		var key Key
		binary.LittleEndian.PutUint64(key[:], n*0x9E3779B97F4A7C15)
		binary.LittleEndian.PutUint64(key[8:], n)
		if _, ok := o.Find(now, 1, key); ok {
			b.Fatal("a new key is known")
		}
		o.Add(now, 1, key, record.Offset(n))
		o.Tick(now, false)
	}
}
