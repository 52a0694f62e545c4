package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/backup"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/health"
)

// Operator.BackUp stops waiting for its cut when this node has uploaded nothing for the given
// time: cutFailureTime while it knows of a failure, and otherwise cutSilenceTime, because only the
// other nodes may have work to do.
const (
	cutFailureTime = 30 * time.Second
	cutSilenceTime = time.Hour
)

// obstacleTime bounds the calls of the bucket that confirm a failure.
const obstacleTime = 3 * time.Second

// Backup describes the continuous backup. It does not contact the bucket.
func (o *Operator) Backup() (apitypes.Backup, error) {
	if err := o.RequireAdministrator(); err != nil {
		return apitypes.Backup{}, err
	}
	return DescribeBackup(o.node), nil
}

// DescribeBackup is Operator.Backup without the permission check. The node must have a Broker.
func DescribeBackup(n ops.Node) apitypes.Backup {
	d, _ := ObserveBackup(n)
	return d
}

// ObserveBackup is DescribeBackup, and also returns the warnings as conditions.
func ObserveBackup(n ops.Node) (apitypes.Backup, []health.Condition) {
	status := n.Backup().Status()
	d := DescribeBackupStatus(&status)
	c := health.ConditionList{Object: health.WholeCluster, All: BackupConditions(&d, &status)}
	if d.Enabled && !d.Encrypted {
		for _, text := range storedSecretsWarning(n) {
			c.Add(health.BackupUnencrypted, "%s", text)
		}
	}
	found := n.Operations().Findings.Get()
	for _, text := range found.BackupWarnings(d.Oldest) {
		c.Add(health.BackupDamaged, "%s", text)
	}
	d.Warnings = health.MessagesOf(c.All)
	return d, c.All
}

// DescribeBackupStatus converts the status of a node's backup, without its warnings.
func DescribeBackupStatus(s *backup.Status) apitypes.Backup {
	d := apitypes.Backup{
		Enabled: s.Enabled, Cuts: s.Cuts, Oldest: s.Oldest.UTC(), Newest: s.Newest.UTC(),
		BaseBytes: int64(s.BaseBytes), LogBytes: int64(s.LogBytes), UploadedBytes: s.UploadedBytes,
		BehindMs: s.Behind.Milliseconds(), Overdue: s.Overdue, Encrypted: s.Key != 0, Paused: s.Paused, Inspecting: s.Inspecting,
		Foreign: s.Foreign != "",
	}
	if s.Enabled {
		d.Timeline = timelineName(s.Timeline)
	}
	if d.Encrypted {
		d.Key = s.Key.String()
	}
	if s.Err != nil {
		d.Error = strings.ReplaceAll(s.Err.Error(), "\n", "; ")
	}
	return d
}

func describeCut(c backup.Cut) apitypes.Cut {
	return apitypes.Cut{Timeline: timelineName(c.Timeline), Sequence: c.Sequence, Time: c.Time.UTC()}
}

// Cuts lists the cuts of all timelines in the bucket, by timeline and then oldest first.
func (o *Operator) Cuts(ctx context.Context, report Reporter) ([]apitypes.Cut, error) {
	if err := o.RequireAdministrator(); err != nil {
		return nil, err
	}
	var cuts []backup.CutKey
	err := o.askBucket(ctx, report, new(transfer), func(ctx context.Context) (err error) {
		cuts, err = o.node.Backup().List(ctx)
		return err
	})
	list := make([]apitypes.Cut, len(cuts))
	for i, c := range cuts {
		list[i] = describeCut(c.Cut)
		if c.Known {
			list[i].Key = c.Key.String()
		}
	}
	return list, err
}

// BackUp creates a cut that holds everything acknowledged before the call, and returns when the
// cut can be restored. It does not wait through a failure that only an operator can end. If it stops
// waiting, the cluster still creates the cut as soon as it can.
func (o *Operator) BackUp(ctx context.Context, asked apitypes.NewCut, report Reporter) (apitypes.Cut, error) {
	if err := o.RequireAdministrator(); err != nil {
		return apitypes.Cut{}, err
	}
	wait := cutWait{before: o.node.Backup().Status().UploadedBytes}
	look := func() (apitypes.Progress, error) {
		if err := o.findObstacle(ctx, asked.Full); err != nil {
			return apitypes.Progress{}, err
		}
		s := o.node.Backup().Status()
		if err := o.broker.Tiers.Status().Silence; err != nil { // any other failure is older
			s.Err = err
		}
		if s.Err == nil && !asked.Full { // the node that leads the backup may lack the key too
			s.Err = s.KeyErr
		}
		b := DescribeBackupStatus(&s)
		return wait.step(b.UploadedBytes, cmp.Or(b.Error, DescribeTier(o.node).Error))
	}
	var cut backup.Cut
	err := runWatched(ctx, o.node, report, look, func(ctx context.Context) (err error) {
		cut, err = o.node.Backup().Now(ctx, asked.Full)
		return err
	})
	if err != nil {
		return apitypes.Cut{}, err
	}
	return describeCut(cut), nil
}

// findObstacle returns the error with which BackUp ends early, or nil.
func (o *Operator) findObstacle(ctx context.Context, full bool) error {
	ctx, cancel := o.broker.WithTimeout(ctx, obstacleTime)
	defer cancel()
	err := o.node.Backup().Obstacle(ctx, full)
	if err == nil || errors.Is(err, backup.ErrNoBackup) {
		return err
	}
	return ops.Errorf(ops.Conflict, "this node cannot back up until the cause is removed: %w", err)
}

// cutWait decides how long Operator.BackUp waits.
type cutWait struct {
	// before and last are the node's count of uploaded bytes at the start and at the last step.
	before, last int64
	// silent is for how long that count has not risen, and failing for how much of that time
	// there has been a problem.
	silent, failing time.Duration
}

// step is called at each progressInterval, with the node's present failure or "".
func (w *cutWait) step(uploaded int64, problem string) (apitypes.Progress, error) {
	w.silent, w.failing = w.silent+progressInterval, w.failing+progressInterval
	if uploaded > max(w.before, w.last) {
		w.last, w.silent, w.failing = uploaded, 0, 0
	}
	if problem == "" {
		w.failing = 0
	}
	p := apitypes.Progress{Bytes: uploaded - w.before, Problem: problem}
	switch {
	case w.failing >= cutFailureTime:
		return p, fmt.Errorf("the cut is not in the bucket yet, and the cluster keeps trying: %s", problem)
	case w.silent >= cutSilenceTime:
		return p, fmt.Errorf("the cut is not in the bucket after %s, and the cluster keeps trying: run 'polylog backup status' on each node", cutSilenceTime)
	}
	return p, nil
}

// VerifyBackup downloads and checks the objects that a restore of one cut would read, and looks for
// the tiered objects that were released since. A missing or damaged object is a part of the report,
// and no error. If the newest cut needs it too, the cluster creates a complete one.
func (o *Operator) VerifyBackup(
	ctx context.Context, asked apitypes.VerifyBackup, report Reporter,
) (result apitypes.BackupReport, err error) {
	if err := o.RequireAdministrator(); err != nil {
		return result, err
	}
	verifying := &o.node.Operations().Verifying
	if !verifying.TryLock() {
		return result, errVerifying
	}
	defer verifying.Unlock()
	var progress transfer
	var found *backup.Report
	var restorable bool
	err = o.askBucket(ctx, report, &progress, func(ctx context.Context) (err error) {
		if found, err = o.node.Backup().VerifyWithProgress(ctx, asked.At, progress.set); err != nil {
			return err
		}
		restorable = len(found.Problems) == 0 // a restore reads no tiered object
		return o.findGoneObjects(ctx, found)
	})
	if err != nil {
		return result, err
	}
	result = apitypes.BackupReport{
		OK: len(found.Problems) == 0, Cut: describeCut(found.Cut), Objects: found.Objects, Bytes: found.Bytes, Problems: []string{},
		Newest: o.node.Backup().ConcernsNewest(found), Restorable: restorable,
	}
	for _, problem := range apitypes.FirstReported(found.Problems) {
		result.Problems = append(result.Problems, problem.Error())
	}
	o.noteFindings(func(s *ops.SavedFindings) { s.NoteCut(&result, o.node.Backup().Status().Oldest) })
	if err := o.node.Backup().Repair(ctx, found); err != nil {
		result.Problems = append(result.Problems, "no complete cut could be requested: "+err.Error())
	}
	return result, nil
}

// findGoneObjects adds to a report the tiered objects that were released after its cut, and that
// the bucket lacks. VerifyTier checks only the live ones.
func (o *Operator) findGoneObjects(ctx context.Context, r *backup.Report) error {
	listing, err := o.compareWithBucket(ctx)
	if err != nil {
		return err
	}
	for _, object := range listing.Gone {
		if r.Needs(&object) {
			r.Problems = append(r.Problems, fmt.Errorf("the tiered object %s, whose records were deleted after the cut, is missing or has the wrong size", object.Key()))
		}
	}
	return nil
}

// Resume lets the jobs, shovels, federation, retention and expiry of a restored cluster continue.
// It is a Conflict if the cluster is not paused.
func (o *Operator) Resume(ctx context.Context) error {
	if err := o.RequireAdministrator(); err != nil {
		return err
	}
	return o.node.Backup().Resume(ctx)
}
