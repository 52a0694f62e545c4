package items

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// setChange is what a mirror has to change in one sorted set.
type setChange struct {
	removed, added []item.Member
	// header is the source's set, if its expiry time may differ from the copy's.
	header *keyed
}

// compareMembers adds the differences between the members in the changed buckets to a plan, and updates
// f.refused. Errors: those of shard.Node.Query.
func (f *Follower) compareMembers(p *plan, theirs, here []keyed) error {
	type memberID struct {
		item.Key
		digest item.Digest
	}
	own := map[memberID]*item.Member{}
	for i := range here {
		if k := &here[i]; k.member != nil && k.Mirror == f.job {
			own[memberID{k.Key, k.digest}] = k.member
		}
	}
	var h hasher
	taken := map[item.Key]bool{}
	for i := range theirs {
		k := &theirs[i]
		if k.member == nil {
			continue
		}
		if _, known := taken[k.Key]; !known { // the set's own bucket need not be among the changed ones
			set, err := f.items.Item(k.Key, true)
			if err != nil {
				return err
			}
			taken[k.Key] = set != nil && set.Mirror != f.job
		}
		id := memberID{k.Key, k.digest}
		was := own[id]
		delete(own, id)
		switch {
		case taken[k.Key]:
			b, hash := h.of(k)
			f.refused.add(sumOf(k, b, hash))
		case was == nil || was.Score != k.member.Score:
			c := p.set(k.Key)
			c.added = append(c.added, *k.member)
		}
	}
	for id, m := range own {
		c := p.set(id.Key)
		c.removed = append(c.removed, *m)
	}
	return nil
}

// writeSets changes the copies of sorted sets, several at a time.
func (f *Follower) writeSets(ctx context.Context, sets map[item.Key]*setChange) error {
	for part := range slices.Chunk(slices.Collect(maps.Keys(sets)), copiesAtOnce) {
		if ctx.Err() != nil {
			return fmt.Errorf("copying sorted sets: %w", ctx.Err())
		}
		written := make(chan error, 1)
		answered := shard.Gather(len(part), func(err error) { written <- err })
		for _, k := range part {
			go func() { answered(unlessOvertaken(f.writeSet(k, sets[k]))) }()
		}
		if err := <-written; err != nil {
			return err
		}
	}
	return nil
}

// writeSet changes the copy of one set. Removals come first, because they make room, and are in the same command as
// the additions, because a set that is empty in between would lose its expiry time.
func (f *Follower) writeSet(k item.Key, c *setChange) error {
	written := make(chan error, 1)
	if len(c.removed)+len(c.added) > 0 {
		operations := []item.Operation{{Kind: item.Remove, Members: c.removed}, {Kind: item.Add, Members: c.added}}
		command := &item.SetCommand{Key: k, Mirror: f.job, Operations: operations}
		f.items.writeSet(shard.NoClient, command, func(_ []item.Result, err error) { written <- err })
		if err := <-written; err != nil {
			return err
		}
	}
	if c.header == nil {
		return nil
	}
	set, err := f.items.Item(k, true)
	if !set.IsSet() || set.Mirror != f.job || set.Ends == c.header.Ends {
		return err
	}
	put := &item.Put{Key: k, Was: set.Version, Ends: c.header.Ends, Mirror: f.job, KeepMembers: true}
	f.items.admit(shard.NoClient, put, true, func(_ *item.Item, err error) { written <- err })
	return <-written
}
