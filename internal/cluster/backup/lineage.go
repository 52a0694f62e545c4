package backup

import (
	"context"
	"fmt"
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

// newestCuts returns the last cut of each timeline that has one, newest first.
func newestCuts(ctx context.Context, in bucket.Bucket) (newest []Cut, err error) {
	err = eachTimeline(ctx, in, func(t timeline, cuts []listedCut) error {
		if len(cuts) > 0 {
			newest = append(newest, t.describe(cuts[len(cuts)-1]))
		}
		return nil
	})
	slices.SortStableFunc(newest, func(a, b Cut) int { return b.Time.Compare(a.Time) })
	return newest, err
}

// LaterTimelines returns the last cuts of the timelines whose changes the restore would lack, newest
// first. A successor has taken the restored timeline over, or continues it and has a later cut. The
// others only have a later cut, as a drill does. Errors: those of package bucket.
func (r *Restore) LaterTimelines(ctx context.Context) (successors, others []Cut, err error) {
	from := r.from
	newest, err := newestCuts(ctx, from.bucket)
	if err != nil {
		return nil, nil, err
	}
	// Every marker counts, because the last may be that of a restore that never finished.
	tookOver := map[uint64]bool{}
	if err := from.list(ctx, from.ownerFolder(), 2, func(_ bucket.Info, n []uint64) { tookOver[n[1]] = true }); err != nil {
		return nil, nil, err
	}
	later := true
	for _, c := range newest {
		t, continues := timeline{from.bucket, c.Timeline}, false
		if err := t.list(ctx, t.fromFolder(), 1, func(_ bucket.Info, n []uint64) { continues = continues || n[0] == from.id }); err != nil {
			return nil, nil, err
		}
		switch {
		case t.id == from.id:
			later = false
		case tookOver[t.id], later && continues:
			successors = append(successors, c)
		case later:
			others = append(others, c)
		}
	}
	return successors, others, nil
}

// findForeign returns the last cuts of the other timelines, if another cluster was created with this
// bucket. Only such a cluster writes a marker, so this cluster's drills alone do not count. A restored
// cluster reports none, because its operator has chosen among the timelines.
func (t *target) findForeign(ctx context.Context) ([]Cut, error) {
	if t.Paused || t.Resumed != 0 {
		return nil, nil
	}
	own, created := t.timelines(), false
	var foreign []Cut
	err := eachTimeline(ctx, t.bucket, func(other timeline, cuts []listedCut) error {
		if slices.Contains(own, other.id) {
			return nil
		}
		if len(cuts) > 0 {
			foreign = append(foreign, other.describe(cuts[len(cuts)-1]))
		}
		return other.list(ctx, keyOf("", other.id)+"/marker-", 1, func(bucket.Info, []uint64) { created = true })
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
	cuts, err := t.findForeign(ctx)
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
