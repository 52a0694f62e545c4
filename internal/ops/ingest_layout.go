package ops

import (
	"context"
	"crypto/md5"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/murmur"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/dedup"
	"github.com/polylog-mq/polylog/internal/state/item"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// A deduplication key is valid only within one partition. After a split, a merge or added
// partitions, a retry must therefore look for its records where the first attempt put them. For
// that, an item per topic lists the layouts under which idempotent requests were written recently.
// The item is written when the layout changes, and renewed every layoutRetention.
const (
	layoutTable = "ingest layouts"
	// layoutRetention is how long a layout is listed after its last use. It exceeds the lifetime of
	// deduplication keys, to allow for slow requests and clocks that differ.
	layoutRetention = dedup.KeyWindowMs*time.Millisecond + time.Minute
)

// layout maps records to the partitions of a topic. Its JSON form is stored.
type layout struct {
	// ID distinguishes the deduplication keys of layouts, which group records differently.
	ID uint64 `json:"id"`
	// Replaced is when the next layout was first used, in Unix milliseconds, or 0.
	Replaced   int64 `json:"replaced,omitempty"`
	Partitions int   `json:"partitions"`
	// Resting lists the partitions that accept no records, ascending.
	Resting []int32 `json:"resting,omitempty"`
	// Ranges lists the open shards of a Kinesis stream, by ascending hash key.
	Ranges []hashRange `json:"ranges,omitempty"`
}

// hashRange is the partition and the last hash key of a Kinesis shard.
type hashRange struct {
	Partition int32  `json:"p"`
	High      uint64 `json:"h"`
	Low       uint64 `json:"l"`
}

func layoutOf(t *shard.Topic, isKinesis bool) layout {
	l := layout{Partitions: len(t.Partitions)}
	for _, p := range t.Partitions {
		if t.Resting(p.Number()) {
			l.Resting = append(l.Resting, p.Number())
		}
	}
	if isKinesis {
		for _, s := range t.Lineage().Open {
			l.Ranges = append(l.Ranges, hashRange{s.Partition, s.Last.High, s.Last.Low})
		}
	}
	return l
}

func (l *layout) routesLike(other *layout) bool {
	return l.Partitions == other.Partitions && slices.Equal(l.Resting, other.Resting) && slices.Equal(l.Ranges, other.Ranges)
}

// partitionOf returns the partition for a key. The parameter spread selects it if the key is nil.
func (l *layout) partitionOf(key []byte, spread uint32) int32 {
	if len(l.Ranges) > 0 {
		sum := md5.Sum(key)
		hash := topic.HashKey{High: binary.BigEndian.Uint64(sum[:]), Low: binary.BigEndian.Uint64(sum[8:])}
		i, _ := slices.BinarySearchFunc(l.Ranges, hash, func(r hashRange, hash topic.HashKey) int {
			return topic.HashKey{High: r.High, Low: r.Low}.Compare(hash)
		})
		return l.Ranges[i].Partition
	}
	if key != nil {
		spread = murmur.Sum(key)
	}
	number := int32(spread % uint32(l.Partitions))
	if _, resting := slices.BinarySearch(l.Resting, number); resting {
		return 0 // partition 0 always has an open Kinesis shard
	}
	return number
}

// recordLayout stores that a topic's current layout is in use. It returns the recent layouts,
// oldest first; the last one is the current layout.
func recordLayout(ctx context.Context, b *broker.Broker, t *shard.Topic, current *layout) ([]layout, error) {
	key := item.Key{Table: layoutTable, Name: fmt.Sprintf("%x", t.UUID)}
	for {
		if err := broker.AwaitContext(ctx, func(done func(error)) { b.ReadBarrier(b.Items.ItemShard(key, true), done) }); err != nil {
			return nil, err
		}
		var recent []layout
		now := b.Now()
		put := &item.Put{Key: key, Ends: record.LogTime(now.Add(2 * layoutRetention).UnixMilli())}
		stored, err := b.Items.Item(key, true)
		if err != nil {
			return nil, err
		}
		if stored != nil {
			if err := json.Unmarshal(stored.Value, &recent); err != nil {
				return nil, fmt.Errorf("reading the earlier partitions of '%s': %w", t.Name, err)
			}
			put.Was = stored.Version
		}
		recent = slices.DeleteFunc(recent, func(l layout) bool {
			return l.Replaced != 0 && now.Sub(time.UnixMilli(l.Replaced)) > layoutRetention
		})
		switch last := len(recent) - 1; {
		case last < 0 || !recent[last].routesLike(current):
			if last >= 0 {
				recent[last].Replaced = now.UnixMilli()
			}
			recent = append(recent, *current)
			recent[last+1].ID = rand.Uint64()
		case time.UnixMilli(int64(stored.Ends)).Sub(now) > layoutRetention:
			return recent, nil
		}
		if err := storeLayouts(ctx, b, put, recent); !errors.Is(err, item.ErrChanged) {
			return recent, err
		}
	}
}

// storeLayouts writes the item. If the layouts do not fit, it leaves out the oldest.
func storeLayouts(ctx context.Context, b *broker.Broker, put *item.Put, recent []layout) (err error) {
	for i := range recent {
		if put.Value, err = json.Marshal(recent[i:]); err != nil {
			return fmt.Errorf("encoding the partitions of a topic: %w", err)
		}
		if len(put.Value) <= item.MaxValue {
			break
		}
	}
	return broker.AwaitContext(ctx, func(done func(error)) {
		b.Items.ForceItem(shard.ClientOf(ctx), put, true, func(_ *item.Item, err error) { done(err) })
	})
}
