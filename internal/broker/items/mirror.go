package items

import (
	"encoding/binary"
	"hash/crc32"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// A mirror copies the Redis strings and DynamoDB items of another cluster (ADR 57). A hash of its key puts each
// item into a bucket. The mirror sends a checksum of its copies in each bucket, and the source answers with all
// items of the buckets whose checksums differ. Neither side has to remember earlier exchanges.
//
// Each member of a sorted set has a bucket and a checksum of its own, so a change does not bring the whole set.

// Mirrors knows which mirrors still follow their sources.
type Mirrors interface {
	// ItemRefusal returns topic.ErrMirrored or topic.ErrPromoting while a job's copies are read-only, and
	// otherwise nil. It is called from any goroutine, and must not block.
	ItemRefusal(job uint64) error
}

// SetMirrors closes the items that a mirror has copied to all other writes.
func (x *Items) SetMirrors(m Mirrors) { atomicptr.Store(&x.mirrors, &m) }

// MirrorRefusal returns the error of Mirrors.ItemRefusal if an item is a copy, and otherwise nil. i may be nil.
func (x *Items) MirrorRefusal(i *item.Item) error {
	if m := atomicptr.Load(&x.mirrors); m != nil && i != nil && i.Mirror != 0 {
		return (*m).ItemRefusal(i.Mirror)
	}
	return nil
}

// unlessMirrored calls write, or fails the write if the item's mirror still follows its source.
func (x *Items) unlessMirrored(k item.Key, spread bool, fail func(*item.Item, error), write func()) {
	q := &itemQuery{items: x, key: k}
	x.node.Query(x.home(k, spread), q, shard.Recent, func(err error) {
		if err == nil {
			err = x.MirrorRefusal(q.found)
		}
		if err != nil {
			fail(nil, err)
		} else {
			write()
		}
	})
}

// mirrored reports whether mirrors copy a table.
func mirrored(table string) bool {
	return table == RedisTable || table == DynamoDBTable || strings.HasPrefix(table, DynamoDBTable+"/")
}

// Bucket numbers a part of a cluster's items.
type Bucket uint16

func bucketFields(f *codec.Fields, b *Bucket) {
	codec.Uint(f, b)
	f.Require(*b < buckets, "bucket")
}

// keyed is an item with its key, or one member of a sorted set.
type keyed struct {
	item.Key
	item.Item
	member *item.Member // nil for the item itself
	digest item.Digest  // of the member
}

func keyedFields(f *codec.Fields, k *keyed) {
	keyFields(f, &k.Key)
	itemFields(f, &k.Item)
	// A command beyond these limits could not be decoded by the shard that applies it.
	f.Require(mirrored(k.Table) && max(len(k.Tenant), len(k.Table), len(k.Name)) <= item.MaxNameLen &&
		len(k.Value) <= item.MaxValue && k.Ends >= 0, "item")
	f.Require(!k.IsSet() || k.Table == RedisTable, "table of a sorted set")
	codec.Optional(f, &k.member, func(f *codec.Fields, m *item.Member) {
		score := math.Float64bits(m.Score)
		f.String(&m.Name)
		codec.Uint(f, &score)
		if f.Reading() {
			m.Score, k.digest = math.Float64frombits(score), item.DigestOf(m.Name)
		}
		f.Require(k.IsSet() && len(m.Name) <= item.MaxValue && !math.IsNaN(m.Score), "member")
	})
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// hasher computes the buckets and checksums of items. Both are the same in every cluster and version.
type hasher struct{ buffer []byte }

// of returns an item's bucket and checksum, which covers neither its version nor its mirror.
func (h *hasher) of(k *keyed) (Bucket, uint64) {
	h.buffer = codec.AppendBytes(codec.AppendBytes(codec.AppendBytes(h.buffer[:0], k.Tenant), k.Table), k.Name)
	if k.member != nil {
		h.buffer = append(h.buffer, k.digest[:]...)
	}
	bucket := Bucket(crc32.Checksum(h.buffer, castagnoli) % buckets)
	if k.member != nil {
		h.buffer = binary.BigEndian.AppendUint64(h.buffer, math.Float64bits(k.member.Score))
	} else {
		h.buffer = append(binary.BigEndian.AppendUint64(codec.AppendBool(h.buffer, k.IsSet()), uint64(k.Ends)), k.Value...)
	}
	// CRCs are linear, so the changes of two items could cancel out in a sum of unmixed ones.
	sum := (uint64(crc32.Checksum(h.buffer, castagnoli))<<32 | uint64(crc32.ChecksumIEEE(h.buffer))) * 0x9e3779b97f4a7c15
	return bucket, sum ^ sum>>32
}

// Sum describes the items of a bucket.
type Sum struct {
	bucket Bucket
	// hash is the sum of the items' checksums.
	hash         uint64
	count, bytes int64
}

// Fields describes a sum in messages between nodes and between clusters.
func (s *Sum) Fields(f *codec.Fields) {
	bucketFields(f, &s.bucket)
	codec.Uint(f, &s.hash)
	codec.Int(f, &s.count)
	codec.Int(f, &s.bytes)
}

// sums holds the buckets that have items.
type sums map[Bucket]Sum

func (all sums) add(list ...Sum) {
	for _, s := range list {
		was := all[s.bucket]
		all[s.bucket] = Sum{s.bucket, was.hash + s.hash, was.count + s.count, was.bytes + s.bytes}
	}
}

func (all sums) list() []Sum { return slices.Collect(maps.Values(all)) }

func sumOf(k *keyed, b Bucket, hash uint64) Sum {
	if k.member != nil { // a set counts as one item
		return Sum{b, hash, 0, item.SizeOf(k.Key, nil) + int64(len(k.member.Name))}
	}
	return Sum{b, hash, 1, item.SizeOf(k.Key, k.Value)}
}

// selection chooses among the items of the mirrored tables.
type selection struct {
	// only, unless it is 0, is the mirror that has written them, and except lists mirrors that have not.
	only   uint64
	except []uint64
	// listed asks for the items of these buckets. If it is empty, the sums of all buckets are returned.
	listed []Bucket
}

// mirrorQuery asks for the sums or the items of one shard.
type mirrorQuery struct {
	items *Items
	selection

	sums  []Sum
	found []keyed
}

func (*mirrorQuery) Kind() shard.QueryKind { return shard.QueryMirrorItems }

func (q *mirrorQuery) Request(f *codec.Fields) {
	codec.Uint(f, &q.only)
	codec.List(f, &q.except, math.MaxUint16, codec.Uint)
	codec.List(f, &q.listed, buckets, bucketFields)
}

func (q *mirrorQuery) Reply(f *codec.Fields) {
	codec.List(f, &q.sums, buckets, func(f *codec.Fields, s *Sum) { s.Fields(f) })
	codec.List(f, &q.found, shard.AnyLength, keyedFields)
}

// Answer hashes on a goroutine of its own, since it may be called on the shard's loop.
func (q *mirrorQuery) Answer(s *shard.Shard, done func(error)) {
	go func() {
		var h hasher
		var listed [buckets]bool
		for _, b := range q.listed {
			listed[b] = true
		}
		all := sums{}
		q.found = nil
		visit := func(k *keyed) {
			if b, hash := h.of(k); listed[b] {
				q.found = append(q.found, *k)
			} else if len(q.listed) == 0 {
				all.add(sumOf(k, b, hash))
			}
		}
		chosen, sets := q.choose(q.items.component(s.ID()), q.items.now())
		for i := range chosen {
			k := &chosen[i]
			visit(k)
			if k.IsSet() {
				for digest, m := range sets[k.Key].All() {
					visit(&keyed{k.Key, k.Item, &m, digest})
				}
			}
		}
		q.sums = all.list()
		done(nil)
	}()
}

func (s *selection) choose(c *component, now record.LogTime) (chosen []keyed, sets map[item.Key]*item.Members) {
	sets = map[item.Key]*item.Members{}
	c.mu.RLock()
	defer c.mu.RUnlock()
	c.state.EachIn(mirrored, func(k item.Key, i *item.Item) {
		if i.Live(now) && (s.only == 0 || i.Mirror == s.only) && !slices.Contains(s.except, i.Mirror) {
			chosen = append(chosen, keyed{Key: k, Item: *i})
			if i.IsSet() {
				sets[k] = new(c.state.Members(k))
			}
		}
	})
	return chosen, sets
}

// survey answers a selection for all shards, one after the other, so that it holds one shard's items at a time.
func (x *Items) survey(s selection) (all sums, found []keyed, err error) {
	all = sums{}
	for _, id := range x.node.Shards() {
		q := &mirrorQuery{items: x, selection: s}
		if err := x.node.AwaitQuery(id, q, shard.Fresh); err != nil {
			return nil, nil, err
		}
		all.add(q.sums...)
		found = append(found, q.found...)
	}
	return all, found, nil
}

// Changes holds all items of some buckets of a mirror's source.
type Changes struct {
	buckets []Bucket
	items   []keyed
	// Total is the number of items in all buckets. More is set if further buckets differ.
	Total int64
	More  bool
}

// Fields describes the changes in messages between clusters.
func (c *Changes) Fields(f *codec.Fields) {
	codec.List(f, &c.buckets, buckets, bucketFields)
	codec.List(f, &c.items, shard.AnyLength, keyedFields)
	codec.Int(f, &c.Total)
	f.Bool(&c.More)
}

// Changes returns about changeBytes of the buckets that differ from the sums of another cluster's Follower. It
// leaves out the copies of the given mirrors. It blocks. Errors: those of shard.Node.Query.
func (x *Items) Changes(theirs []Sum, except []uint64) (c Changes, err error) {
	differences, _, err := x.survey(selection{except: except})
	if err != nil {
		return c, err
	}
	for _, s := range theirs {
		differences.add(Sum{bucket: s.bucket, hash: -s.hash})
	}
	var size int64
	for b, s := range differences { // in a random order, so that busy buckets do not starve the others
		c.Total += s.count
		switch {
		case s.hash == 0:
		case size < changeBytes:
			c.buckets, size = append(c.buckets, b), size+s.bytes
		default:
			c.More = true
		}
	}
	if len(c.buckets) > 0 {
		_, c.items, err = x.survey(selection{except: except, listed: c.buckets})
	}
	return c, err
}
