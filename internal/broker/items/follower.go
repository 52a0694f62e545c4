package items

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// Follower keeps one mirror's copies equal to the items of its source. It never changes another item. Its
// methods block, and may be called from any goroutine.
type Follower struct {
	items *Items
	job   uint64

	mu sync.Mutex
	// refused describes the source's items whose keys are taken here. They count as copied for some rounds, or
	// every round would bring them again.
	refused sums
	rounds  int
}

// Follower returns a follower for a mirror's job.
func (x *Items) Follower(job uint64) *Follower { return &Follower{items: x, job: job, refused: sums{}} }

// Sums returns the argument for the source's Items.Changes. Errors: those of shard.Node.Query.
func (f *Follower) Sums() ([]Sum, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	all, _, err := f.items.survey(selection{only: f.job})
	if err != nil {
		return nil, err
	}
	if f.rounds >= recheckRounds {
		f.rounds = 0
		clear(f.refused)
	}
	all.add(f.refused.list()...)
	return all.list(), nil
}

// Apply writes and deletes copies until they equal the source's changed buckets. It returns how many of the
// source's items have a key that is taken here. Errors: those of PutItem, shard.Node.Query and the context.
func (f *Follower) Apply(ctx context.Context, c *Changes) (refused int64, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(c.buckets) > 0 {
		p, err := f.compare(c)
		if err != nil {
			return 0, err
		}
		if err := f.write(ctx, p); err != nil {
			return 0, err
		}
	}
	if !c.More {
		f.rounds++
	}
	for _, s := range f.refused {
		refused += s.count
	}
	return refused, nil
}

// Count returns the number of items that Apply would write or delete. Errors: those of shard.Node.Query.
func (f *Follower) Count(c *Changes) (int, error) {
	if len(c.buckets) == 0 {
		return 0, nil
	}
	p, err := f.items.Follower(f.job).compare(c) // another follower, since compare notes the refusals
	if err != nil {
		return 0, err
	}
	for i := range p.puts {
		delete(p.sets, p.puts[i].Key)
	}
	return len(p.puts) + len(p.sets), nil
}

// Clear deletes the mirror's copies. Its errors are those of Apply.
func (f *Follower) Clear(ctx context.Context) error {
	own, err := f.Sums()
	for part := range slices.Chunk(own, buckets/16) { // a part of the items at a time
		var none Changes
		for _, s := range part {
			none.buckets = append(none.buckets, s.bucket)
		}
		if _, err := f.Apply(ctx, &none); err != nil {
			return err
		}
	}
	return err
}

// plan holds the writes that turn this cluster's items into the source's.
type plan struct {
	puts []item.Put
	sets map[item.Key]*setChange
}

func (p *plan) set(k item.Key) *setChange {
	if p.sets[k] == nil {
		p.sets[k] = new(setChange)
	}
	return p.sets[k]
}

// compare returns the plan for the changed buckets, and updates f.refused. Errors: those of shard.Node.Query.
func (f *Follower) compare(c *Changes) (*plan, error) {
	_, here, err := f.items.survey(selection{listed: c.buckets})
	if err != nil {
		return nil, err
	}
	for _, b := range c.buckets {
		delete(f.refused, b)
	}
	p := &plan{sets: map[item.Key]*setChange{}}
	f.compareItems(p, c.items, here)
	return p, f.compareMembers(p, c.items, here)
}

func (f *Follower) compareItems(p *plan, theirs, here []keyed) {
	own := make(map[item.Key]*item.Item, len(here))
	for i := range here {
		if here[i].member == nil {
			own[here[i].Key] = &here[i].Item
		}
	}
	var h hasher
	var puts []item.Put
	for i := range theirs {
		k := &theirs[i]
		if k.member != nil {
			continue
		}
		put, was := item.Put{Key: k.Key, Ends: k.Ends, Value: k.Value, Mirror: f.job}, own[k.Key]
		delete(own, k.Key)
		switch {
		case was != nil && was.Mirror != f.job:
			b, hash := h.of(k)
			f.refused.add(sumOf(k, b, hash))
		case k.IsSet():
			if was != nil && !was.IsSet() {
				own[k.Key] = was // to be deleted
			}
			if !was.IsSet() || was.Ends != k.Ends {
				p.set(k.Key).header = k
			}
		case was == nil:
			puts = append(puts, put)
		case was.IsSet() || was.Ends != k.Ends || !bytes.Equal(was.Value, k.Value):
			put.Was = was.Version
			puts = append(puts, put)
		}
	}
	for k, i := range own { // deletions come first, because they make room
		if i.Mirror == f.job {
			p.puts = append(p.puts, item.Put{Key: k, Was: i.Version, Delete: true})
		}
	}
	p.puts = append(p.puts, puts...)
}

// unlessOvertaken drops the errors that the next round resolves: the item has expired, a client has created it, or
// the buckets that delete what is in the way have not come yet.
func unlessOvertaken(err error) error {
	if errors.Is(err, item.ErrChanged) || errors.Is(err, item.ErrWrongType) || errors.Is(err, item.ErrSetFull) {
		return nil
	}
	return err
}

func (f *Follower) write(ctx context.Context, p *plan) error {
	for part := range slices.Chunk(p.puts, copiesAtOnce) {
		if ctx.Err() != nil {
			return fmt.Errorf("copying items: %w", ctx.Err())
		}
		written := make(chan error, 1)
		answered := shard.Gather(len(part), func(err error) { written <- err })
		for i := range part {
			f.items.admit(shard.NoClient, &part[i], part[i].Table == RedisTable, func(_ *item.Item, err error) { answered(unlessOvertaken(err)) })
		}
		if err := <-written; err != nil {
			return err
		}
	}
	return f.writeSets(ctx, p.sets)
}
