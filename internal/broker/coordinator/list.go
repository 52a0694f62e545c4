package coordinator

import (
	"errors"
	"sync"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// listBatch is how many items a shard's loop describes before yielding: about tens of
// microseconds.
const listBatch = 500

// listing collects the items of one kind from a node's shards.
type listing[T any] struct {
	mu   sync.Mutex
	open int // shards that have not finished
	all  []T
	err  error
	done func([]T, error)
}

// list answers with the items of the shards that this node leads. For each shard, what()
// returns the items' names and a function that describes one item; both functions run on the
// shard's loop. Items created or deleted during the listing may be missing.
func list[T any](co *Coordinator, done func([]T, error), what func(record.ShardID) (names []string, describe func(string) (T, bool))) {
	shards := co.node.Shards()
	l := &listing[T]{open: len(shards), done: done}
	for _, id := range shards {
		s := co.node.Shard(id)
		onLeader(s, func() {
			names, describe := what(id)
			l.describe(s, names, describe)
		}, l.finish)
	}
}

// describe describes the next batch of a shard's items and posts the rest to the loop.
func (l *listing[T]) describe(s Shard, names []string, describe func(string) (T, bool)) {
	n := min(listBatch, len(names))
	found := make([]T, 0, n)
	for _, name := range names[:n] {
		if d, ok := describe(name); ok {
			found = append(found, d)
		}
	}
	l.mu.Lock()
	l.all = append(l.all, found...)
	l.mu.Unlock()
	if n == len(names) {
		l.finish(nil)
		return
	}
	onLeader(s, func() { l.describe(s, names[n:], describe) }, l.finish)
}

// finish records that a shard is done, and answers after the last shard.
func (l *listing[T]) finish(err error) {
	l.mu.Lock()
	l.open--
	if err != nil && !errors.Is(err, replica.ErrNotLeader) { // a shard led elsewhere is listed by its leader
		l.err = err
	}
	last := l.open == 0
	l.mu.Unlock()
	if last {
		l.done(l.all, l.err)
	}
}
