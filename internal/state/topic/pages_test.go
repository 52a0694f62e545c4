package topic

import (
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/deadline"
)

// failer is implemented by *testing.T and *rapid.T.
type failer interface {
	Helper()
	Failed() bool
	Errorf(string, ...any)
	Fatal(...any)
	Fatalf(string, ...any)
}

// cut tracks one checkpoint at a time. However slowly its pages are written, they must match
// the state at the moment of Freeze.
type cut struct {
	disk   dump
	want   dump
	freeze func()
	encode func(emit func(key, value []byte), more func() bool) bool
	dump   func() dump
}

func cutOfShard(s *Partitions) *cut {
	return &cut{disk: dump{}, freeze: s.Freeze, encode: s.EncodePages, dump: func() dump { return dumpShard(s) }}
}

func cutOfCatalog(c *Catalog) *cut {
	return &cut{disk: dump{}, freeze: c.Freeze, encode: c.EncodePages, dump: func() dump { return dumpCatalog(c) }}
}

func (c *cut) begin() {
	if c.want == nil {
		c.want = c.dump()
		c.freeze()
	}
}

func (c *cut) step(t failer, pages int) {
	t.Helper()
	if c.want == nil {
		return
	}
	done := c.encode(func(key, value []byte) {
		if value == nil {
			delete(c.disk, string(key))
			return
		}
		c.disk[string(key)] = string(value)
	}, func() bool { pages--; return pages >= 0 })
	if !done {
		return
	}
	for k := range c.want {
		if c.disk[k] != c.want[k] {
			t.Errorf("the cut says %q of page %q, the state was %q", c.disk[k], k, c.want[k])
		}
	}
	if t.Failed() || len(c.disk) != len(c.want) {
		t.Fatalf("the cut has %d pages, the state had %d", len(c.disk), len(c.want))
	}
	c.want = nil
}

// whole starts a checkpoint and writes all of its pages.
func (c *cut) whole(t failer) {
	t.Helper()
	c.begin()
	c.step(t, 1<<30)
}

// A dump is every page that a state has, by key.
type dump map[string]string

func (d dump) add(key []byte, encode func(dst []byte) ([]byte, bool)) {
	if v, ok := encode([]byte{}); ok {
		d[string(key)] = string(v)
	}
}

func dumpCatalog(c *Catalog) dump {
	d := dump{}
	keys := []catalogPage{rootPage, slotsPage}
	for id, t := range c.topics {
		keys = append(keys, catalogPage{kind: pageTopic, topic: id},
			catalogPage{kind: pageLineage, topic: id}, catalogPage{kind: pageTierMark, topic: id})
		keys = append(keys, catalogPage{kind: pageTrash, topic: id}, catalogPage{kind: pageAlias, topic: id})
		if len(t.ProtocolAttributes) > 0 {
			keys = append(keys, catalogPage{kind: pageProtocolAttributes, topic: id})
		}
		for chunk := 0; chunk*partitionsPerPage < len(t.Partitions); chunk++ {
			keys = append(keys, catalogPage{pagePlacements, id, uint32(chunk)})
		}
	}
	for _, k := range keys {
		d.add(k.appendKey(nil), func(dst []byte) ([]byte, bool) { return c.encodePage(dst, k) })
	}
	return d
}

func dumpShard(s *Partitions) dump {
	d := dump{}
	keys := []shardPage{{kind: pageAccounting}}
	if s.revision > 0 {
		keys = append(keys, shardPage{kind: pageShard})
	}
	for id := range s.topics {
		keys = append(keys, shardPage{kind: pageShardTopic, id: uint64(id)})
	}
	for id, p := range s.partitions {
		keys = append(keys, shardPage{kind: pagePartition, id: uint64(id)}, shardPage{kind: pageSeal, id: uint64(id)})
		for n := p.firstSealed / segmentsPerPage * segmentsPerPage; n < p.firstSealed+uint64(len(p.sealed)); n += segmentsPerPage {
			keys = append(keys, shardPage{pageSegments, uint64(id), n / segmentsPerPage})
		}
		keys = append(keys, shardPage{kind: pageOpen, id: uint64(id)}, shardPage{kind: pageFencing, id: uint64(id)})
		keys = append(keys, shardPage{kind: pageLedger, id: uint64(id)}, shardPage{kind: pageTrailingGaps, id: uint64(id)})
		keys = append(keys, shardPage{kind: pageGaps, id: uint64(id)}, shardPage{kind: pageGapOffsets, id: uint64(id)}) // only the first chunk
		x := &p.txns
		for n := x.firstAborted / abortedPerPage * abortedPerPage; n < x.firstAborted+uint64(len(x.aborted)); n += abortedPerPage {
			keys = append(keys, shardPage{pageAborted, uint64(id), n / abortedPerPage})
		}
	}
	for _, k := range keys {
		d.add(k.appendKey(nil), func(dst []byte) ([]byte, bool) { return s.encodePage(dst, k) })
	}
	return d
}

// restore loads a dump's pages into a state in random order.
func restore(t failer, d dump, page func(key, value []byte) error, end func() error) {
	t.Helper()
	keys := slices.Sorted(maps.Keys(d))
	r := rand.New(rand.NewPCG(uint64(len(keys)), 1))
	r.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	for _, k := range keys {
		if err := page([]byte(k), []byte(d[k])); err != nil {
			t.Fatal(err)
		}
	}
	if err := end(); err != nil {
		t.Fatal(err)
	}
}

func restoreCatalog(t failer, d dump) *Catalog {
	t.Helper()
	c := NewCatalog()
	restore(t, d, c.RestorePage, c.Restored)
	return c
}

func restoreShard(t failer, d dump) *Partitions {
	t.Helper()
	s := NewPartitions()
	restore(t, d, s.RestorePage, s.Restored)
	return s
}

// checkCatalogPages restores a catalog from c's checkpoint pages and compares it with c.
func checkCatalogPages(t failer, c *Catalog) {
	t.Helper()
	d := dumpCatalog(c)
	o := restoreCatalog(t, d)
	if !maps.Equal(d, dumpCatalog(o)) {
		t.Fatal("a restored catalog has other pages")
	}
	if !reflect.DeepEqual(c.Topics(), o.Topics()) || !maps.Equal(c.waiting, o.waiting) ||
		!maps.Equal(c.tierMarks, o.tierMarks) || c.partitions != o.partitions {
		t.Fatalf("a restored catalog differs: waiting %v and %v", c.waiting, o.waiting)
	}
	if len(c.topics) != len(o.topics) || len(c.byUUID) != len(o.byUUID) || len(c.folded) != len(o.folded) {
		t.Fatal("a restored catalog has other indexes")
	}
	for f, list := range c.folded {
		if !slices.EqualFunc(list, o.folded[f], func(a, b *Topic) bool { return a.ID == b.ID && c.topics[a.ID] == a }) {
			t.Fatalf("names that fold to %v differ", f)
		}
	}
	for i := range c.shards {
		o.Heard(c.shards[i].id, c.shards[i].heard) // heard is not checkpointed
		a, okA := c.Pending(c.shards[i].id)
		b, okB := o.Pending(c.shards[i].id)
		if okA != okB || !reflect.DeepEqual(a, b) || c.shards[i].partitions != o.shards[i].partitions {
			t.Fatalf("shard %d is owed %+v, after a restore %+v", c.shards[i].id, a, b)
		}
	}
}

// checkShardPages restores a state from s's checkpoint pages and compares it with s.
func checkShardPages(t failer, s *Partitions) {
	t.Helper()
	d := dumpShard(s)
	o := restoreShard(t, d)
	if !maps.Equal(d, dumpShard(o)) {
		t.Fatal("a restored shard has other pages")
	}
	if deadline.Len(&s.due) != deadline.Len(&o.due) || len(s.topics) != len(o.topics) {
		t.Fatalf("%d partitions are due, after a restore %d", deadline.Len(&s.due), deadline.Len(&o.due))
	}
	for id, p := range s.partitions {
		q := o.partitions[id]
		if p.bytes != q.bytes || p.due != q.due || p.Queued() != q.Queued() || *p.Settings() != *q.Settings() ||
			p.topic.partitions != q.topic.partitions || p.topic.revision != q.topic.revision ||
			p.LastStable() != q.LastStable() || !slices.Equal(p.Aborted(), q.Aborted()) || !slices.Equal(p.Transactions(), q.Transactions()) {
			t.Fatalf("partition %d is %+v, after a restore %+v", id, p, q)
		}
		if p.Queued() && !deadline.Has(&s.due, p) {
			t.Fatalf("partition %d is not where it thinks in the heap", id)
		}
	}
}
