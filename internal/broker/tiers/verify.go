package tiers

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// Report compares the shards' indexes with a listing of the bucket.
type Report struct {
	// Objects and Bytes cover the live objects that were looked for, and Live lists them.
	Objects, Bytes int64
	Live           []tier.Object
	// Missing lists the live objects that the bucket lacks, or has with another size. Resized has
	// an entry for each of their names, which is true in the latter case.
	Missing []tier.Object
	Resized map[uint64]bool
	// Gone lists the released objects that the bucket lacks, or has with another size. That matters
	// only to the cuts from before their release.
	Gone []Released
	// Unknown lists the objects of the cluster's timeline that no index names, in key order. They
	// are never deleted automatically: another cluster may have written them.
	Unknown []bucket.Info
	// Uploading counts the uploads that were in progress in the cluster.
	Uploading int
}

// Released is a released object of a shard.
type Released struct {
	tier.Released
	Shard record.ShardID
}

// Verify compares the indexes with the bucket, without changing either. It reads no object.
// Errors: ErrNoStorage, the bucket's, and those of shard.Node.Query.
func (t *Tiers) Verify(done func(*Report, error)) {
	s := t.Status()
	if s.URL == "" {
		done(nil, s.Explain(ErrNoStorage))
		return
	}
	if !t.node.Gateway {
		t.verify(s.URL, done)
		return
	}
	// A gateway has never confirmed the bucket, and must not report the objects of one that it cannot see as missing.
	t.background(requestTimeout, func(ctx context.Context) {
		if err := t.readMarker(ctx, t.setting().Place); err != nil {
			done(nil, fmt.Errorf("this gateway cannot use the bucket, so give it access or ask a node with data: %w", err))
			return
		}
		t.verify(s.URL, done)
	})
}

// inventory is the objects of all shards.
type inventory struct {
	// live holds one list for each partition.
	live [][]tier.Object
	// other holds the begun and the released objects; begun counts the former.
	other []tier.Object
	begun int
	// released holds the released objects that were once live.
	released []Released
}

// takeInventory reads the indexes, with all commands that were committed before the call.
func (t *Tiers) takeInventory(done func(*inventory, error)) {
	shard.QueryAll(t.node, shard.Fresh, func() *objectsQuery { return new(objectsQuery) }, func(all []*objectsQuery, err error) {
		inv := &inventory{}
		for _, q := range all {
			inv.add(q)
		}
		done(inv, err)
	})
}

func (inv *inventory) add(q *objectsQuery) {
	inv.live, inv.other, inv.begun = append(inv.live, q.live...), append(inv.other, q.begun...), inv.begun+len(q.begun)
	for _, o := range q.released {
		inv.other = append(inv.other, o.Object)
		if o.Size > 0 {
			inv.released = append(inv.released, Released{o, q.shard})
		}
	}
}

// verify takes an inventory before and after the listing, because objects come and go meanwhile.
func (t *Tiers) verify(url string, done func(*Report, error)) {
	failed := func(err error) { done(nil, err) }
	b, err := t.open(url)
	if err != nil {
		failed(err)
		return
	}
	t.takeInventory(func(before *inventory, err error) {
		if err != nil {
			failed(err)
			return
		}
		t.background(listTimeout, func(ctx context.Context) {
			timeline := t.setting().Timeline
			listed, err := list(ctx, b, timeline, before)
			if err != nil {
				failed(err)
				return
			}
			t.takeInventory(func(after *inventory, err error) {
				if err != nil {
					failed(err)
					return
				}
				t.background(listTimeout, func(context.Context) { done(compare(timeline, before, after, listed), nil) })
			})
		})
	})
}

// list lists the objects of a timeline, and of every timeline that has live or released ones, by key.
func list(ctx context.Context, b bucket.Bucket, timeline uint64, inv *inventory) (map[string]bucket.Info, error) {
	timelines := map[uint64]bool{timeline: true}
	for _, objects := range inv.live {
		for i := range objects {
			timelines[objects[i].Timeline] = true
		}
	}
	for i := range inv.released {
		timelines[inv.released[i].Timeline] = true
	}
	listed := map[string]bucket.Info{}
	for _, id := range slices.Sorted(maps.Keys(timelines)) {
		err := b.List(ctx, tier.DataPrefix(id), func(info bucket.Info) error {
			listed[info.Key] = info
			return nil
		})
		if err != nil {
			return nil, fmt.Errorf("listing %s: %w", tier.DataPrefix(id), err)
		}
	}
	return listed, nil
}

// compare empties the map of listed objects, except for the unknown ones.
func compare(timeline uint64, before, after *inventory, listed map[string]bucket.Info) *Report {
	r := &Report{Uploading: max(before.begun, after.begun), Resized: map[uint64]bool{}}
	wasLive := map[uint64]bool{}
	for _, o := range slices.Concat(before.live...) {
		wasLive[o.Name] = true
	}
	live := slices.Concat(after.live...)
	for _, o := range live {
		if !wasLive[o.Name] { // the listing may have missed it
			r.Uploading++
			continue
		}
		r.Objects, r.Bytes, r.Live = r.Objects+1, r.Bytes+int64(o.Size), append(r.Live, o)
		if info, found := listed[o.Key()]; info.Size != int64(o.Size) {
			r.Missing, r.Resized[o.Name] = append(r.Missing, o), found
		}
	}
	for _, o := range before.released {
		if listed[o.Key()].Size != int64(o.Size) {
			r.Gone = append(r.Gone, o)
		}
	}
	for _, known := range slices.Concat(before.live, [][]tier.Object{live, before.other, after.other}) {
		for i := range known {
			delete(listed, known[i].Key())
		}
	}
	for _, key := range slices.Sorted(maps.Keys(listed)) {
		if strings.HasPrefix(key, tier.DataPrefix(timeline)) {
			r.Unknown = append(r.Unknown, listed[key])
		}
	}
	return r
}
