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
	// Encrypted is set if this node has a key.
	Encrypted bool
	// Behind is for how long this node has had a change that is in no cut. Overdue is set if that
	// is more than five intervals.
	Behind  time.Duration
	Overdue bool
	// Paused is set from a restore until Resume.
	Paused bool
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
		Enabled: true, Timeline: b.meta.TierSetting().Timeline, Cuts: int(s.Kept.Count), Encrypted: b.encryption.id != 0,
		Paused: s.Paused, Stopped: slices.Clone(s.Kept.Stopped), Disowned: slices.Clone(s.Kept.Disowned), UploadedBytes: b.uploadedBytes.Load(),
	}
	if s.Kept.Count > 0 {
		status.Oldest, status.Newest = time.UnixMilli(s.Kept.Oldest), time.UnixMilli(s.Kept.Newest)
	}
	for i := range s.Latest.Positions {
		status.BaseBytes += s.Latest.Positions[i].Base.Bytes
		status.LogBytes += s.Latest.Positions[i].LogBytes
	}
	b.mu.Lock()
	defer b.mu.Unlock()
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

// List returns the cuts of all timelines in the cluster's bucket. Error: ErrNoBackup.
func (b *Backup) List(ctx context.Context) ([]Cut, error) {
	t, err := b.target()
	if err != nil {
		return nil, err
	}
	return List(ctx, t.bucket)
}

// List returns the cuts in a bucket, ordered by timeline and then oldest first.
func List(ctx context.Context, in bucket.Bucket) (all []Cut, err error) {
	var timelines []timeline
	err = timeline{bucket: in}.list(ctx, timelinesFolder, 1, func(_ bucket.Info, n []uint64) {
		timelines = append(timelines, timeline{in, n[0]})
	})
	if err != nil {
		return nil, err
	}
	for _, t := range timelines {
		cuts, err := t.listCuts(ctx)
		if err != nil {
			return nil, err
		}
		for _, c := range cuts {
			all = append(all, t.describe(c))
		}
	}
	return all, nil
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
	for _, c := range slices.Backward(cuts) {
		if at.IsZero() || c.time <= at.UnixMilli() {
			return c, nil
		}
	}
	if len(cuts) == 0 {
		return listedCut{}, fmt.Errorf("%w in timeline %016x", ErrNoCut, t.id)
	}
	return listedCut{}, fmt.Errorf("%w in timeline %016x at or before %s: the oldest is from %s",
		ErrNoCut, t.id, timeText(at), timeText(time.UnixMilli(cuts[0].time)))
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
	_ = b.await(ctx, func(*state.Snapshot) bool { return b.enabled() }) // the caller's next step reports the cause
}

// change proposes an operator's command and waits until this node has applied it.
func (b *Backup) change(ctx context.Context, cmd state.Command) (record.Index, error) {
	if !b.enabled() {
		return 0, b.noBackup()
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
// damaged ones. If ctx ends first, the cut is still made, and the error includes Status.Err.
func (b *Backup) Now(ctx context.Context, newBases bool) (Cut, error) {
	b.awaitBucket(ctx)
	index, err := b.change(ctx, &state.Request{NewBases: newBases})
	if err != nil {
		return Cut{}, err
	}
	var cut Cut
	err = b.await(ctx, func(s *state.Snapshot) bool {
		cut = Cut{s.Timeline, s.Kept.Sequence, time.UnixMilli(s.Kept.Newest)}
		return s.Kept.Covered >= index
	})
	if err != nil {
		return Cut{}, errors.Join(fmt.Errorf("waiting for the cut: %w", err), b.Status().Err)
	}
	return cut, nil
}

// Resume ends the pause after a restore. Errors: ErrNoBackup, ErrNotPaused.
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
	t, err := b.target()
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

// Report is the result of Verify.
type Report struct {
	Cut Cut
	// Objects and Bytes count what was read.
	Objects int
	Bytes   int64
	// Problems has one error for each object that is missing (bucket.ErrNotFound) or damaged
	// (ErrDamaged). Of a group's log, only the last missing object is named.
	Problems []error

	// cut is zero if the manifest is damaged. broken holds its positions that have a problem.
	cut    state.Cut
	broken []state.Position
}

// Precedes reports whether the cut was made before an entry of a group.
func (r *Report) Precedes(g record.ShardID, index record.Index) bool {
	return len(r.cut.Positions) > 0 && r.cut.Position(g).Index < index
}

// Repair asks for a complete cut, if the newest cut shares a problem of the report. It does not
// wait for the cut.
func (b *Backup) Repair(ctx context.Context, r *Report) error {
	s := b.meta.Backup()
	newBases := slices.ContainsFunc(r.broken, func(p state.Position) bool { return p.Base == s.Latest.Position(p.Group).Base })
	if !newBases && (len(r.Problems) == 0 || r.Cut.Sequence != s.Latest.Sequence) {
		return nil
	}
	// A leader without the key would write new bases unencrypted, which only the operator may risk.
	if newBases && s.Latest.Position(record.MetadataShard).Base.KeyID != 0 {
		return errors.New("the backup is encrypted: check that every node has its key, and run 'polylog backup now --full'")
	}
	_, err := b.change(ctx, &state.Request{NewBases: newBases})
	return err
}

// Verify reads and checks the bases and log objects of the newest cut at or before a time; the
// zero time stands for no limit. It does not read tiered objects. Errors: ErrNoBackup, ErrNoCut,
// ErrKey.
func (b *Backup) Verify(ctx context.Context, at time.Time) (*Report, error) {
	return b.VerifyWithProgress(ctx, at, func(_, _ int64) {})
}

// VerifyWithProgress is like Verify. After each object it calls progress with the bytes read so far
// and an estimate of the total.
func (b *Backup) VerifyWithProgress(ctx context.Context, at time.Time, progress func(done, total int64)) (*Report, error) {
	t, err := b.target()
	if err != nil {
		return nil, err
	}
	c, err := t.cutAt(ctx, at)
	if err != nil {
		return nil, err
	}
	r := &Report{Cut: t.describe(c)}
	m, err := t.readManifest(ctx, c)
	if err != nil {
		return r, r.note(err)
	}
	r.cut = m.Cut
	var total int64
	for i := range m.Positions {
		total += int64(m.Positions[i].Base.Bytes + m.Positions[i].LogBytes)
	}
	for i := range m.Positions {
		p, known := &m.Positions[i], len(r.Problems)
		e, err := b.encryption.forBase(&p.Base)
		if err != nil {
			return nil, err
		}
		log, err := t.logParts(ctx, p)
		if err := r.note(err); err != nil {
			return nil, err
		}
		err = t.download(ctx, append(t.baseParts(p), log...), 1, func(o *part, object []byte, err error) error {
			if err == nil {
				r.Objects, r.Bytes = r.Objects+1, r.Bytes+int64(len(object))
				_, err = o.decode(object, e, p, discard{})
			}
			progress(r.Bytes, max(total, r.Bytes))
			return r.note(err)
		})
		if err != nil {
			return nil, err
		}
		if len(r.Problems) > known {
			r.broken = append(r.broken, *p)
		}
	}
	return r, nil
}

// note adds an error about an object to the problems, and returns any other error.
func (r *Report) note(err error) error {
	if errors.Is(err, ErrDamaged) || errors.Is(err, bucket.ErrNotFound) {
		r.Problems = append(r.Problems, err)
		return nil
	}
	return err
}

// discard is a replica.BaseSink that keeps nothing.
type discard struct{}

func (discard) Page(_, _ []byte)                             {}
func (discard) LocalStart(record.PartitionID, record.Offset) {}
func (discard) Run(*store.Run, []byte)                       {}
