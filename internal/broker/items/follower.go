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
		_, here, err := f.items.survey(selection{listed: c.buckets})
		if err != nil {
			return 0, err
		}
		if err := f.write(ctx, f.compare(c, here)); err != nil {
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
	_, here, err := f.items.survey(selection{listed: c.buckets})
	return len(f.items.Follower(f.job).compare(c, here)), err // another follower, since compare notes the refusals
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

// compare returns the commands that turn this cluster's items into the source's, and updates f.refused.
func (f *Follower) compare(c *Changes, here []keyed) (puts []item.Put) {
	for _, b := range c.buckets {
		delete(f.refused, b)
	}
	own := make(map[item.Key]*item.Item, len(here))
	for i := range here {
		own[here[i].Key] = &here[i].Item
	}
	var h hasher
	for i := range c.items {
		k := &c.items[i]
		put, was := item.Put{Key: k.Key, Ends: k.Ends, Value: k.Value, Mirror: f.job}, own[k.Key]
		switch delete(own, k.Key); {
		case was == nil:
			puts = append(puts, put)
		case was.Mirror != f.job:
			b, hash := h.of(k)
			f.refused.add(sumOf(k, b, hash))
		case was.Ends != k.Ends || !bytes.Equal(was.Value, k.Value):
			put.Was = was.Version
			puts = append(puts, put)
		}
	}
	var deletions []item.Put // they come first, because they make room
	for k, i := range own {
		if i.Mirror == f.job {
			deletions = append(deletions, item.Put{Key: k, Was: i.Version, Delete: true})
		}
	}
	return append(deletions, puts...)
}

func (f *Follower) write(ctx context.Context, puts []item.Put) error {
	for part := range slices.Chunk(puts, copiesAtOnce) {
		if ctx.Err() != nil {
			return fmt.Errorf("copying items: %w", ctx.Err())
		}
		written := make(chan error, 1)
		answered := shard.Gather(len(part), func(err error) { written <- err })
		for i := range part {
			f.items.admit(shard.NoClient, &part[i], part[i].Table == RedisTable, func(_ *item.Item, err error) {
				if errors.Is(err, item.ErrChanged) { // it has expired, or a client has created it; the next round sees which
					err = nil
				}
				answered(err)
			})
		}
		if err := <-written; err != nil {
			return err
		}
	}
	return nil
}
