package backup

import (
	"context"
	"errors"
	"math"
	"reflect"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/tiers"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	state "github.com/polylog-mq/polylog/internal/state/backup"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// Each round deletes the manifests that have expired, and the objects that no listed manifest
// needs. An object is therefore deleted at least one round after the last manifest that names it,
// and a listed cut is always whole.
//
// A manifest may also land after its writer has given up, and then precede the oldest listed cut.
// So nothing is deleted until that cut is older than the retention: the late one has then expired.

// deleting is the activity of deleteGarbage, for report.
const deleting = "deleting expired objects"

// cleaner is a leader's memory of what it deletes. All of it can be rebuilt from the bucket.
type cleaner struct {
	// garbage holds the keys to delete, in order. They were found while the cluster could delete in
	// the timelines that c.owned lists.
	garbage []string
	owned   []uint64
	// behind is set if an earlier round's garbage is left. The round then looks for none, because it
	// would find the same keys again.
	behind bool
	// swept holds, for each folder of a base, the index up to which it was searched for garbage.
	swept map[string]record.Index
	// oldest is the manifest of the oldest cut, or nil.
	oldest *manifest
}

// survey ends a round: it logs which cuts are kept and who owns the timelines, and finds garbage.
// The manifest of l.target.Latest is in the bucket.
func (b *Backup) survey(ctx context.Context) error {
	l, t := b.leader, b.leader.target
	kept := state.Kept{
		Count: uint64(len(l.cuts)), Oldest: l.cuts[0].time, Newest: t.Latest.Time,
		Sequence: t.Latest.Sequence, Covered: t.Latest.Position(record.MetadataShard).Index,
	}
	owned, err := b.ownership(ctx, t, &kept)
	if err != nil {
		return err
	}
	if !slices.Equal(owned, l.owned) || l.swept == nil {
		l.cleaner = cleaner{owned: owned, swept: map[string]record.Index{}}
	}
	l.behind = len(l.garbage) > 0
	for _, id := range owned {
		deletable := true
		if id == t.id {
			b.expire(t.timeline, l.cuts[:len(l.cuts)-1], l.cuts[1:])
		} else if deletable, err = b.cleanFormer(ctx, timeline{t.bucket, id}); err != nil {
			return err
		}
		if deletable {
			kept.Deletable = append(kept.Deletable, id)
		}
	}
	if kept.Horizon, err = b.cleanBeforeOldest(ctx, t); err != nil {
		return err
	}
	b.report(runningRound, nil)
	if t.Left != 0 || !reflect.DeepEqual(kept, t.Kept) {
		b.propose(&state.SetKept{Generation: t.Generation, Kept: kept}, nil)
	}
	return nil
}

// ownership returns the timelines in which the cluster may delete, and adds those that it does not
// own to kept. A restored cluster leaves the lost cluster's objects alone until some time after
// Resume, however old they are, so that the operator can still choose another cut, or get back the
// records that Resume has let expire.
func (b *Backup) ownership(ctx context.Context, t *target, kept *state.Kept) (owned []uint64, err error) {
	settled := !t.Paused && b.o.Clock.Now().Sub(time.UnixMilli(int64(t.Resumed))) >= b.o.TakeOverDelay && !b.o.Host.TimeInDoubt()
	for _, id := range t.timelines() {
		owner, _, err := timeline{t.bucket, id}.owner(ctx)
		switch {
		case err != nil:
			return nil, err
		case owner == nobody:
			kept.Stopped = append(kept.Stopped, id)
		case owner != t.id && !fault.On(fault.CopyDeletes):
			kept.Disowned = append(kept.Disowned, id)
		case id == t.id || settled:
			owned = append(owned, id)
		}
	}
	return owned, nil
}

// expire adds expired manifests to the garbage. cuts[i] expires when successors[i] is older than
// the retention, so that every moment within the retention has a cut at or before it.
func (b *Backup) expire(t timeline, cuts, successors []listedCut) {
	times := cutTimes(successors, b.o.Clock.Now().UnixMilli())
	for i := 0; i < len(cuts) && !b.leader.behind && b.beyondRetention(times[i]); i++ {
		b.leader.garbage = append(b.leader.garbage, t.cutKey(cuts[i]))
	}
}

// cutTimes returns the times by which cuts expire. A cut that a wrong clock has dated after now takes
// its successor's time, or it would keep all later cuts until that date.
func cutTimes(cuts []listedCut, now int64) []int64 {
	times, next := make([]int64, len(cuts)), now
	for i, c := range slices.Backward(cuts) {
		if c.time <= now {
			next = c.time
		}
		times[i] = next
	}
	return times
}

func (b *Backup) beyondRetention(cutTime int64) bool {
	return cutTime < b.o.Clock.Now().Add(-b.o.Retention).UnixMilli() && !b.o.Host.TimeInDoubt()
}

// cleanFormer deletes the backup in a timeline that the cluster has taken over, as its cuts
// expire. It reports whether no cut is left that could need a tiered object.
func (b *Backup) cleanFormer(ctx context.Context, former timeline) (bool, error) {
	cuts, err := former.listCuts(ctx)
	if err != nil {
		return false, err
	}
	if len(cuts) > 0 {
		b.expire(former, cuts, append(slices.Clone(cuts[1:]), b.leader.cuts[0]))
		return false, nil
	}
	for _, g := range b.groups() {
		if err := b.sweep(ctx, former, g, math.MaxUint64); err != nil {
			return false, err
		}
	}
	return true, nil
}

// cleanBeforeOldest finds the bases and log objects that precede the oldest cut, and returns that
// cut's indexes. If its manifest is damaged, nothing is deleted until it has expired.
func (b *Backup) cleanBeforeOldest(ctx context.Context, t *target) (horizon []state.GroupIndex, err error) {
	l := b.leader
	if !b.beyondRetention(cutTimes(l.cuts, b.o.Clock.Now().UnixMilli())[0]) {
		return nil, nil
	}
	if l.oldest == nil || l.oldest.listed() != l.cuts[0] {
		m, err := t.readManifest(ctx, l.cuts[0])
		if errors.Is(err, ErrDamaged) {
			b.report(deleting, err)
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		l.oldest = m
	}
	for _, latest := range t.Latest.Positions {
		// The oldest cut may be another cluster's, and ahead of this one.
		oldest := l.oldest.Position(latest.Group)
		horizon = append(horizon, state.GroupIndex{Group: latest.Group, Index: min(oldest.Index, latest.Index)})
		if slices.Contains(l.owned, t.id) {
			if err := b.sweep(ctx, t.timeline, latest.Group, min(oldest.Base.Index, latest.Base.Index)); err != nil {
				return nil, err
			}
		}
	}
	return horizon, nil
}

// sweep adds to the garbage a group's bases below an index and its log objects up to that index.
// Each base starts at or after the one before, so this includes abandoned uploads and never one
// in progress.
func (b *Backup) sweep(ctx context.Context, t timeline, g record.ShardID, index record.Index) error {
	l, bases := b.leader, t.baseFolder(g)
	if l.behind || l.swept[bases] >= index || len(l.garbage) >= maxGarbage {
		return nil
	}
	upTo := func(last record.Index) func(bucket.Info, []uint64) bool {
		return func(info bucket.Info, n []uint64) bool {
			more := n[0] <= uint64(last) && len(l.garbage) < maxGarbage
			if more {
				l.garbage = append(l.garbage, info.Key)
			}
			return more
		}
	}
	if err := t.listWhile(ctx, bases, 3, upTo(index-1)); err != nil {
		return err
	}
	err := t.listWhile(ctx, t.logFolder(g), 4, upTo(index))
	if err == nil && len(l.garbage) < maxGarbage {
		l.swept[bases] = index
	}
	return err
}

// deleteGarbage deletes one object. After a failure the next round finds the garbage again.
func (b *Backup) deleteGarbage(ctx context.Context, t *target) bool {
	l := b.leader
	if len(l.garbage) == 0 || !t.begun() {
		return false
	}
	key := l.garbage[0]
	err := t.delete(ctx, key)
	l.garbage = l.garbage[1:]
	if err != nil {
		l.cleaner = cleaner{}
	} else if len(l.cuts) > 1 && key == t.cutKey(l.cuts[0]) {
		l.cuts = l.cuts[1:] // the round in progress has listed it
	}
	b.report(deleting, err)
	return true
}

// Fates implements tiers.Guard. A released object is deleted if no kept cut needs it and this
// cluster owns its timeline.
//
// That needs no look at the bucket. A copy of a data folder inherits the permission, but only for
// objects that were released before the copy was made, and that the original may delete too.
func (b *Backup) Fates(g record.ShardID, objects []tier.Released, done func([]tiers.Fate, error)) {
	s, fates := b.meta.Backup(), make([]tiers.Fate, len(objects))
	for i := range objects {
		switch o := &objects[i]; {
		case !s.Expired(g, o.Index) && !fault.On(fault.DeleteUnderBackup):
		case slices.Contains(s.Kept.Deletable, o.Timeline):
			fates[i] = tiers.Delete
		case slices.Contains(s.Kept.Disowned, o.Timeline):
			fates[i] = tiers.Forget
		}
	}
	done(fates, nil)
}
