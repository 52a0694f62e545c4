package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// This file relates the timelines of a bucket to each other, so that a lost cluster is not silently
// replaced by an older state of itself, or by an empty one.

// fromFolder has an empty object for each earlier timeline that this one continues.
func (t timeline) fromFolder() string { return keyOf("", t.id) + "/from/" }

// recordLineage fills fromFolder. A paused cluster continues nothing yet: it may be a drill.
func (l *leader) recordLineage(ctx context.Context, t *target) error {
	if t.Paused || l.lineageOf == t.Generation {
		return nil
	}
	for _, id := range t.Former {
		if err := t.put(ctx, keyOf(t.fromFolder(), id), nil); err != nil {
			return err
		}
	}
	l.lineageOf = t.Generation
	return nil
}

// String names the cut's timeline and time, in the forms that the restore settings accept.
func (c Cut) String() string {
	return fmt.Sprintf("timeline %016x (up to %s)", c.Timeline, timeText(c.Time))
}

// lineage is what a bucket records about the descent of its timelines.
type lineage struct {
	// ancestors maps a timeline to those that it continues or has taken over. The value is the number
	// of the marker by which it has taken the ancestor over, or 0. A drill has no ancestors.
	ancestors map[uint64]map[uint64]uint64
	// newest has the last cut of each timeline that has one, newest first.
	newest []Cut
}

func readLineage(ctx context.Context, in bucket.Bucket) (*lineage, error) {
	l := &lineage{ancestors: map[uint64]map[uint64]uint64{}}
	link := func(id, ancestor, marker uint64) {
		if id == ancestor {
			return
		}
		if l.ancestors[id] == nil {
			l.ancestors[id] = map[uint64]uint64{}
		}
		l.ancestors[id][ancestor] = max(l.ancestors[id][ancestor], marker)
	}
	err := eachTimeline(ctx, in, func(t timeline, cuts []listedCut) error {
		if len(cuts) > 0 {
			l.newest = append(l.newest, t.describe(cuts[len(cuts)-1]))
		}
		// Every marker counts, because the last may be that of a restore that never finished.
		if err := t.list(ctx, t.ownerFolder(), 2, func(_ bucket.Info, n []uint64) { link(n[1], t.id, n[0]) }); err != nil {
			return err
		}
		return t.list(ctx, t.fromFolder(), 1, func(_ bucket.Info, n []uint64) { link(t.id, n[0], 0) })
	})
	slices.SortStableFunc(l.newest, func(a, b Cut) int { return b.Time.Compare(a.Time) })
	return l, err
}

// supersedes reports whether the cluster has left one timeline for another: for a descendant, or for
// another branch from a common ancestor. later says that the other has the later cut. The order of
// take-overs counts for more than that, because an abandoned cluster may have kept running.
func (l *lineage) supersedes(other, id uint64, later bool) bool {
	theirs, own := l.ancestors[other], l.ancestors[id]
	if marker, descends := theirs[id]; descends {
		return marker > 0 || later
	}
	if _, ascends := own[other]; ascends {
		return false
	}
	related := false
	for _, ancestor := range slices.Sorted(maps.Keys(own)) {
		marker, shared := theirs[ancestor]
		if marker > 0 && own[ancestor] > 0 && marker != own[ancestor] {
			return marker > own[ancestor]
		}
		related = related || shared
	}
	return related && later
}

// LaterTimelines returns the last cuts of the timelines whose changes the restore would lack, newest
// first. The successors supersede the restored timeline. The others only have a later cut, as a drill
// does. Errors: those of package bucket.
func (r *Restore) LaterTimelines(ctx context.Context) (successors, others []Cut, err error) {
	from := r.from
	l, err := readLineage(ctx, from.bucket)
	if err != nil {
		return nil, nil, err
	}
	// A copy that was never resumed has not recorded its origin, so any restored cluster may be its sibling.
	unknown := len(l.ancestors[from.id]) == 0
	if err := from.list(ctx, from.markerPrefix(), 1, func(bucket.Info, []uint64) { unknown = false }); err != nil {
		return nil, nil, err
	}
	later := true
	for _, c := range l.newest {
		switch {
		case c.Timeline == from.id:
			later = false
		case l.supersedes(c.Timeline, from.id, later), later && unknown && len(l.ancestors[c.Timeline]) > 0:
			successors = append(successors, c)
		case later:
			others = append(others, c)
		}
	}
	return successors, others, nil
}

// markerPrefix begins the key of the marker that a cluster writes when it is created with the bucket.
func (t timeline) markerPrefix() string { return keyOf("", t.id) + "/marker-" }

// findForeign returns the last cuts of the other timelines, if another cluster was created with this
// bucket. Only such a cluster writes a marker, so this cluster's drills alone do not count. A restored
// cluster reports none, because its operator has chosen among the timelines.
func (t *target) findForeign(ctx context.Context, in bucket.Bucket) ([]Cut, error) {
	if t.Paused || t.Resumed != 0 {
		return nil, nil
	}
	own, created := t.timelines(), false
	var foreign []Cut
	err := eachTimeline(ctx, in, func(other timeline, cuts []listedCut) error {
		if slices.Contains(own, other.id) {
			return nil
		}
		if len(cuts) > 0 {
			foreign = append(foreign, other.describe(cuts[len(cuts)-1]))
		}
		return other.list(ctx, other.markerPrefix(), 1, func(bucket.Info, []uint64) { created = true })
	})
	if err != nil || !created {
		return nil, err
	}
	return foreign, nil
}

// watchForeign maintains Status.Foreign. It returns once the bucket has no other cluster's backup, or
// when ctx is done.
func (b *Backup) watchForeign(ctx context.Context) {
	if b.o.Broker.Gateway() || b.awaitEnabled(ctx) != nil {
		return
	}
	for ctx.Err() == nil {
		pause := b.o.Interval
		if found, err := b.lookForForeign(ctx); err != nil { // the tiers report a failing bucket
			pause = min(pause, retryDelay)
		} else if !found {
			return
		}
		paused, end := context.WithCancel(ctx)
		timer := b.o.Clock.AfterFunc(pause, end)
		<-paused.Done()
		timer.Stop()
	}
}

func (b *Backup) lookForForeign(ctx context.Context) (found bool, err error) {
	t, err := b.target()
	if err != nil {
		return false, err
	}
	// The search takes many calls, and would rarely finish on an unreliable bucket if it started over.
	cuts, err := t.findForeign(ctx, bucket.Retry{Clock: b.o.Clock, For: OperatorRetry}.Wrap(t.bucket))
	if err != nil {
		return false, err
	}
	warning := foreignWarning(t.url, cuts)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.foreign == "" && warning != "" {
		b.o.Logger.Warn(warning)
	}
	b.foreign = warning
	return warning != "", nil
}

func foreignWarning(url string, cuts []Cut) string {
	if len(cuts) == 0 {
		return ""
	}
	choice := "TIMELINE"
	if len(cuts) == 1 {
		choice = keyOf("", cuts[0].Timeline)
	}
	return fmt.Sprintf("the bucket holds another cluster's backup, and this cluster has none of its data: %s. "+
		"If that cluster was lost, stop this one, and start on empty data folders with --restore-from '%s' --restore-mode take-over --restore-timeline %s. "+
		"Otherwise give each cluster its own prefix, or delete %[3]s/ and timelines/%[3]s from the bucket", JoinCuts(cuts), url, choice)
}

// JoinCuts lists cuts for a message.
func JoinCuts(cuts []Cut) string {
	texts := make([]string, len(cuts))
	for i, c := range cuts {
		texts[i] = c.String()
	}
	return strings.Join(texts, ", ")
}
