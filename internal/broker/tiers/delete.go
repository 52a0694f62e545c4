package tiers

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// Fate says what happens to a released object.
type Fate uint8

const (
	// Keep leaves the object in the bucket and in the index, for a later round.
	Keep Fate = iota
	// Delete removes the object from the bucket, and then from the index.
	Delete
	// Forget removes the object only from the index, because it belongs to another cluster.
	Forget
)

// Guard protects released objects that a backup or another cluster still needs.
type Guard interface {
	// Fates calls done once, on any goroutine, with the fate of each of a shard's released objects,
	// in the same order. It is asked immediately before each round of deleting, and must neither
	// block nor change the slice. After an error nothing is deleted.
	Fates(shard record.ShardID, objects []tier.Released, done func([]Fate, error))
}

// deleteState is a node's state for deleting objects.
type deleteState struct {
	guard   Guard
	running bool
	// at is when the next round is due, on the monotonic clock.
	at time.Duration
	// err is the last round's first failure.
	err error
	// objects counts the objects deleted since the node started.
	objects int64
}

// SetGuard sets the node's only guard. Without a guard nothing is deleted.
func (t *Tiers) SetGuard(g Guard) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.deletes.guard = g
}

// startDeleting starts a round of deleting in the shards that this node leads, if one is due.
func (t *Tiers) startDeleting() {
	s, d := t.setting(), &t.deletes
	t.mu.Lock()
	guard := d.guard
	due := guard != nil && !d.running && t.node.Clock.Mono() >= d.at && t.mayUpload(s)
	d.running = d.running || due
	t.mu.Unlock()
	if !due {
		return
	}
	t.eachWorker(func(w *worker, next func(error)) { w.deleteReleased(guard, s.URL, next) }, func(err error) {
		t.mu.Lock()
		defer t.mu.Unlock()
		if err != nil && d.err == nil && t.ctx.Err() == nil {
			t.node.Log.Warn("objects that are no longer needed stay in the bucket for now", "err", err)
		}
		d.running, d.at, d.err = false, t.node.Clock.Mono()+min(deleteInterval, t.opts.DeleteDelay), err
	})
}

// eachWorker calls visit on the loop of each shard in turn, and then calls done with the first
// error. visit must call next once, on any goroutine.
func (t *Tiers) eachWorker(visit func(w *worker, next func(error)), done func(error)) {
	workers := t.allWorkers()
	var step func(i int, first error)
	step = func(i int, first error) {
		if i == len(workers) {
			done(first)
			return
		}
		w := workers[i]
		w.shard.Post(func() {
			visit(w, func(err error) {
				if first != nil {
					err = first
				}
				step(i+1, err)
			})
		})
	}
	step(0, nil)
}

// deleteReleased deletes the objects that were released long enough ago, as far as the guard
// permits it. It runs on the loop.
func (w *worker) deleteReleased(guard Guard, url string, done func(error)) {
	t := w.tiers
	var objects []tier.Released
	if w.shard.Leads() {
		latest := record.LogTime(t.node.Clock.Now().Add(-t.opts.DeleteDelay).UnixMilli())
		objects = slices.DeleteFunc(w.shard.TierIndex().Released(), func(o tier.Released) bool { return o.At > latest })
	}
	b, err := t.open(url)
	if len(objects) == 0 || err != nil || t.node.Host.TimeInDoubt() {
		done(err)
		return
	}
	guard.Fates(w.shard.ID(), objects, func(fates []Fate, err error) {
		if err != nil {
			done(err)
			return
		}
		t.background(putTimeout, func(ctx context.Context) {
			names, err := t.deleteObjects(ctx, b, objects, fates)
			if len(names) == 0 {
				done(err)
				return
			}
			// If the command is lost, a later round deletes the objects again, which is harmless.
			w.propose(&tier.Deleted{Names: names}, func(error) { done(err) })
		})
	})
}

// deleteObjects returns the names that the index may forget, even if it fails.
func (t *Tiers) deleteObjects(ctx context.Context, b bucket.Bucket, objects []tier.Released, fates []Fate) (names []uint64, err error) {
	for i := 0; i < len(fates) && len(names) < tier.MaxDeleted; i++ {
		o := &objects[i]
		if fates[i] == Delete {
			if err := b.Delete(ctx, o.Key()); err != nil {
				return names, fmt.Errorf("deleting %s: %w", o.Key(), err)
			}
			t.mu.Lock()
			t.deletes.objects++
			t.mu.Unlock()
		}
		if fates[i] != Keep {
			names = append(names, o.Name)
		}
	}
	return names, nil
}
