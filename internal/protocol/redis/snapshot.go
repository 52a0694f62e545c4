package redis

import (
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// MGET and EXISTS must describe one moment, although their keys are in different shards. The keys' versions are noted
// before the read barriers. If the command finds the same ones after the barriers, all were current in between.

// snapshot is the versions of a command's strings and sorted sets.
type snapshot struct {
	// versions has 0 for an absent key.
	versions []uint64
	// latest has the last version that each shard had assigned. It reveals a key that is absent both times, but not in between.
	latest map[record.ShardID]uint64
	// outdated is set if the command has met a change, and has written no reply.
	outdated bool
}

// runIfUnchanged runs a read of several keys, and reports whether it has replied. It has not if a key changed meanwhile.
func (s *session) runIfUnchanged(c *command, args [][]byte) bool {
	x, err := s.takeSnapshot(c.keysOf(args))
	if s.failed(err) {
		return true
	}
	s.snapshot = x
	s.run(c, args)
	s.snapshot = nil
	if x.outdated {
		s.streak.calls--
	}
	return !x.outdated
}

func (s *session) takeSnapshot(keys [][]byte) (*snapshot, error) {
	store := s.server.opts.Broker.Items
	x := &snapshot{versions: make([]uint64, len(keys)), latest: map[record.ShardID]uint64{}}
	for n, key := range keys {
		k := s.itemKey(key)
		home := store.ItemShard(k, true)
		if _, known := x.latest[home]; !known {
			h, err := store.History(k)
			if err != nil {
				return nil, err
			}
			x.latest[home] = h.Now
		}
		i, err := s.value(key)
		if err != nil {
			return nil, err
		}
		if i != nil {
			x.versions[n] = i.Version
		}
	}
	return x, nil
}

// snapshotValue returns the value of a command's nth key, or nil. Unless ok is set, the command must return without a
// reply of its own.
func (s *session) snapshotValue(n int, key []byte) (i *item.Item, ok bool) {
	i, err := s.value(key)
	x := s.snapshot
	switch {
	case err != nil || x == nil:
		return i, !s.failed(err)
	case i != nil || x.versions[n] != 0:
		x.outdated = i == nil || i.Version != x.versions[n]
	default:
		store, k := s.server.opts.Broker.Items, s.itemKey(key)
		h, err := store.History(k)
		if s.failed(err) {
			return nil, false
		}
		x.outdated = h.Written > x.latest[store.ItemShard(k, true)]
	}
	return i, !x.outdated
}
