package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	state "github.com/polylog-mq/polylog/internal/state/backup"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

var (
	// ErrNoBackup reports that the cluster has no bucket.
	ErrNoBackup = errors.New("there is no backup")
	// ErrNoCut reports that the bucket has no cut, or none that is old enough.
	ErrNoCut = errors.New("no cut was found")
	// ErrUnknownTimeline refuses TakeOver.
	ErrUnknownTimeline = errors.New("this cluster has never used the timeline")
	// ErrInspecting refuses whatever would let a copy with Options.Inspecting change the bucket or run jobs.
	ErrInspecting = errors.New("this copy was restored with --restore-mode inspect, so it stays paused and never changes the bucket")
	// ErrNotPaused refuses Resume.
	ErrNotPaused = state.ErrNotPaused
)

// Status is the state of the backup, as one node knows it.
type Status struct {
	// Enabled is false if the cluster has no bucket. All other fields are then zero, but Err says
	// why a tier.url is not in effect.
	Enabled  bool
	Timeline uint64
	// Cuts is the number of kept cuts. Oldest and Newest are zero if there is none.
	Cuts           int
	Oldest, Newest time.Time
	// BaseBytes and LogBytes are about what a restore of the newest cut reads.
	BaseBytes, LogBytes uint64
	// UploadedBytes counts since the node started.
	UploadedBytes int64
	// Key is this node's key. A gateway writes no backup, and shows the key of the newest cut.
	Key Fingerprint
	// KeyErr is ErrKey if the newest cut needs another key. The backup then stops while this node
	// leads the metadata group.
	KeyErr error
	// Behind is for how long this node has had a change that is in no cut. Overdue is set if that
	// is more than five intervals.
	Behind  time.Duration
	Overdue bool
	// Paused is set from a restore until Resume.
	Paused bool
	// Inspecting is Options.Inspecting.
	Inspecting bool
	// Foreign, unless it is empty, says that the bucket holds another cluster's backup, and what to do.
	Foreign string
	// Stopped lists the timelines in which nothing is deleted until TakeOver.
	Stopped []uint64
	// Disowned lists the cluster's earlier timelines that another cluster owns.
	Disowned []uint64
	// Err holds this node's present failures, or is nil.
	Err error
}

// Status returns the present state. It does not call the bucket.
func (b *Backup) Status() Status {
	if !b.enabled() {
		if s := b.o.Broker.Tiers.Status(); s.URL == "" && s.NextURL != "" {
			return Status{Err: s.Explain(ErrNoBackup)}
		}
		return Status{}
	}
	s := b.meta.Backup()
	status := Status{
		Enabled: true, Timeline: b.meta.TierSetting().Timeline, Cuts: int(s.Kept.Count), Key: Fingerprint(b.encryption.id),
		Paused: s.Paused, Stopped: slices.Clone(s.Kept.Stopped), Disowned: slices.Clone(s.Kept.Disowned), UploadedBytes: b.uploadedBytes.Load(),
	}
	if s.Kept.Count > 0 {
		status.Oldest, status.Newest = time.UnixMilli(s.Kept.Oldest), time.UnixMilli(s.Kept.Newest)
	}
	for i := range s.Latest.Positions {
		status.BaseBytes += s.Latest.Positions[i].Base.Bytes
		status.LogBytes += s.Latest.Positions[i].LogBytes
	}
	if err := b.o.Broker.Tiers.Status().Silence; err != nil {
		status.Err = fmt.Errorf("waiting: %w", err)
	}
	if base := s.Latest.Position(record.MetadataShard).Base; b.o.Broker.Gateway() {
		status.Key = Fingerprint(base.KeyID)
	} else {
		status.KeyErr = b.encryption.checkKey(base)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	status.Inspecting, status.Foreign = b.o.Inspecting, b.foreign
	if b.behind && b.behindCut == s.Kept.Sequence {
		status.Behind = b.o.Clock.Mono() - b.behindSince
		status.Overdue = status.Behind > overdueIntervals*b.o.Interval
	}
	for _, activity := range slices.Sorted(maps.Keys(b.failures)) {
		status.Err = errors.Join(status.Err, fmt.Errorf("%s: %w", activity, b.failures[activity]))
	}
	return status
}

// watchDelay notes since when a change has been in no cut. On a full disk it also asks for
// checkpoints, because no write does, and only a checkpoint frees the log that was kept.
func (b *Backup) watchDelay() {
	s, now := b.meta.Backup(), b.o.Clock.Mono()
	if now >= b.checkpointAfter && b.o.Store.Health().State == store.DiskFull {
		b.checkpointAfter = now + b.o.Interval
		b.o.Host.StartCheckpoint()
	}
	changed := b.changed(s)
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.behind || b.behindCut != s.Kept.Sequence {
		b.behindSince, b.behindCut = now, s.Kept.Sequence
	}
	b.behind = changed
}

// Cut is a moment to which a cluster can be restored.
type Cut struct {
	Timeline, Sequence uint64
	Time               time.Time
}

func (t timeline) describe(c listedCut) Cut { return Cut{t.id, c.Sequence, time.UnixMilli(c.time)} }

// List returns the cuts in a bucket, ordered by timeline and then oldest first.
func List(ctx context.Context, in bucket.Bucket) (all []Cut, err error) {
	err = eachTimeline(ctx, in, func(t timeline, cuts []listedCut) error {
		for _, c := range cuts {
			all = append(all, t.describe(c))
		}
		return nil
	})
	return all, err
}

// eachTimeline calls visit with each timeline of a bucket and its cuts, and stops at an error.
func eachTimeline(ctx context.Context, in bucket.Bucket, visit func(timeline, []listedCut) error) error {
	var timelines []timeline
	err := timeline{bucket: in}.list(ctx, timelinesFolder, 1, func(_ bucket.Info, n []uint64) {
		timelines = append(timelines, timeline{in, n[0]})
	})
	for i := 0; err == nil && i < len(timelines); i++ {
		var cuts []listedCut
		cuts, err = timelines[i].listCuts(ctx)
		if err == nil {
			err = visit(timelines[i], cuts)
		}
	}
	return err
}

// manifestAt returns the manifest of the cut that cutAt selects.
func (t timeline) manifestAt(ctx context.Context, at time.Time) (*manifest, error) {
	c, err := t.cutAt(ctx, at)
	if err != nil {
		return nil, err
	}
	return t.readManifest(ctx, c)
}

// cutAt returns the newest cut that was made at or before a time. The zero time stands for no
// limit. Error: ErrNoCut.
func (t timeline) cutAt(ctx context.Context, at time.Time) (listedCut, error) {
	cuts, err := t.listCuts(ctx)
	if err != nil {
		return listedCut{}, err
	}
	if c, ok := selectCut(cuts, at); ok {
		return c, nil
	}
	if len(cuts) == 0 {
		return listedCut{}, fmt.Errorf("%w in timeline %016x", ErrNoCut, t.id)
	}
	return listedCut{}, fmt.Errorf("%w in timeline %016x at or before %s: the oldest is from %s",
		ErrNoCut, t.id, timeText(at), timeText(time.UnixMilli(cuts[0].time)))
}

// selectCut is cutAt for a list of cuts, oldest first. A cut's exact time selects that cut, even if
// the clock was ahead then and later cuts have earlier times.
func selectCut(cuts []listedCut, at time.Time) (selected listedCut, ok bool) {
	for _, c := range slices.Backward(cuts) {
		if at.IsZero() || c.time == at.UnixMilli() {
			return c, true
		}
		if !ok && c.time < at.UnixMilli() {
			selected, ok = c, true
		}
	}
	return selected, ok
}

// timeText returns a time in a form that restore.at accepts.
func timeText(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

// noBackup returns ErrNoBackup with its cause.
func (b *Backup) noBackup() error {
	s := b.o.Broker.Tiers.Status()
	return s.Explain(ErrNoBackup)
}

// awaitBucket gives a new tier.url some time to take effect.
func (b *Backup) awaitBucket(ctx context.Context) {
	if b.o.Broker.Tiers.Status().NextURL == "" {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer b.o.Clock.AfterFunc(bucketWait, cancel).Stop()
	_ = b.awaitEnabled(ctx) // the caller's next step reports the cause
}

func (b *Backup) awaitEnabled(ctx context.Context) error {
	return b.await(ctx, func(*state.Snapshot) bool { return b.enabled() })
}

// change proposes an operator's command and waits until this node has applied it.
func (b *Backup) change(ctx context.Context, cmd state.Command) (record.Index, error) {
	if !b.enabled() {
		return 0, b.noBackup()
	}
	if b.o.Inspecting {
		return 0, ErrInspecting
	}
	var index record.Index
	done := make(chan error, 1)
	b.meta.ChangeBackup(cmd, func(i record.Index, err error) {
		index = i
		done <- err
	})
	select {
	case err := <-done:
		return index, err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// await waits until the state meets a condition, or ctx is done.
func (b *Backup) await(ctx context.Context, met func(*state.Snapshot) bool) error {
	for changed := b.meta.WatchBackup(); !met(b.meta.Backup()); changed = b.meta.WatchBackup() {
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Now makes a cut that holds everything acknowledged before the call, and returns when its
// manifest is in the bucket. With newBases the cut uses no existing object, which replaces lost or
// damaged ones, and the error is ErrKeysDiffer if it does not have this node's key. If ctx ends
// first, the cut is still made, and the error includes Status.Err.
func (b *Backup) Now(ctx context.Context, newBases bool) (Cut, error) {
	b.awaitBucket(ctx)
	index, err := b.change(ctx, &state.Request{NewBases: newBases})
	if err != nil {
		return Cut{}, err
	}
	var cut Cut
	var base state.Base
	err = b.await(ctx, func(s *state.Snapshot) bool {
		cut = Cut{s.Timeline, s.Kept.Sequence, time.UnixMilli(s.Kept.Newest)}
		base = s.Latest.Position(record.MetadataShard).Base
		return s.Kept.Covered >= index
	})
	if err != nil {
		return Cut{}, errors.Join(fmt.Errorf("waiting for the cut: %w", err), b.Status().Err)
	}
	if newBases && !b.o.Broker.Gateway() {
		err = b.encryption.checkConfirmed(cut, base)
	}
	return cut, err
}

// Resume ends the pause after a restore. Errors: ErrNoBackup, ErrNotPaused, ErrInspecting.
func (b *Backup) Resume(ctx context.Context) error {
	_, err := b.change(ctx, &state.Resume{})
	return err
}

// AwaitResumed returns nil once the cluster is not paused, or ctx's error.
func (b *Backup) AwaitResumed(ctx context.Context) error {
	return b.await(ctx, func(s *state.Snapshot) bool { return !s.Paused })
}

// TakeOver makes this cluster the owner of those of its timelines that nobody owns, and returns
// them. If only is not 0, it takes that timeline from whichever cluster owns it. Other clusters
// that use a timeline may then lose its objects. Errors: ErrNoBackup, ErrUnknownTimeline.
func (b *Backup) TakeOver(ctx context.Context, only uint64) (taken []uint64, err error) {
	if b.o.Inspecting {
		return nil, ErrInspecting
	}
	t, err := b.retryingTarget()
	if err != nil {
		return nil, err
	}
	timelines := t.timelines()
	if only != 0 && !slices.Contains(timelines, only) {
		return nil, fmt.Errorf("%w %016x", ErrUnknownTimeline, only)
	}
	for _, id := range timelines {
		ok, err := timeline{t.bucket, id}.transfer(ctx, t.id, func(owner uint64) bool { return id == only || only == 0 && owner == nobody })
		if err != nil {
			return taken, err
		}
		if ok {
			taken = append(taken, id)
		}
	}
	if len(taken) > 0 {
		_, err = b.change(ctx, &state.Request{}) // its round updates Status
	}
	return taken, err
}
