package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/tiers"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

const (
	// usageTime bounds the wait for the figures of remote shards.
	usageTime = time.Second
	// objectReadTime bounds the download of one object for a verification.
	objectReadTime = 5 * time.Minute
)

var errVerifying = ops.Errorf(ops.Conflict, "this node is already downloading objects for a verification: wait for it, or ask another node")

// Tier describes the cluster's object storage. It does not contact the bucket.
func (o *Operator) Tier() (apitypes.Tier, error) {
	if err := o.RequireAdministrator(); err != nil {
		return apitypes.Tier{}, err
	}
	return DescribeTier(o.node), nil
}

// DescribeTier is Operator.Tier without the permission check. The node must have a Broker.
func DescribeTier(n ops.Node) apitypes.Tier {
	d, _ := ObserveTier(n)
	return d
}

// ObserveTier is DescribeTier, and also returns the warnings as conditions.
func ObserveTier(n ops.Node) (apitypes.Tier, []health.Condition) {
	b, backup := n.Broker(), n.Backup().Status()
	ctx, cancel := b.WithTimeout(context.Background(), usageTime)
	defer cancel()
	_, _ = broker.AwaitValueContext(ctx, func(done func(bool, error)) { // the status names the shards that are late
		b.Tiers.RenewUsage(func() { done(true, nil) })
	})
	facts := tierFacts{Status: b.Tiers.Status(), disk: b.Health().Health, stopped: backup.Stopped, now: time.Now(), node: b.NodeID()}
	if !backup.Paused { // a drill reads the original's objects on purpose
		facts.disowned = backup.Disowned
	}
	found := n.Operations().Findings.Get()
	facts.finding = found.TierWarning(b)
	for _, f := range b.FailedReads() {
		if !errors.Is(f.Err, broker.ErrMalformed) {
			facts.stalled = append(facts.stalled, StalledRead(f))
		}
	}
	slices.Sort(facts.stalled)
	if cold := b.Cold(); cold != nil {
		facts.reads = cold.Status()
	}
	all := facts.conditions()
	if more := len(facts.stalled) - ops.MaxFindings; more > 0 {
		facts.stalled = append(facts.stalled[:ops.MaxFindings], fmt.Sprintf("the readers of %d more partitions are stalled", more))
	}
	return facts.describe(), all
}

// tierFacts is what the parts of a node know about object storage at one moment.
type tierFacts struct {
	tiers.Status
	node    record.NodeID
	reads   store.ColdStatus
	disk    store.Health
	stopped []uint64
	now     time.Time
	// disowned lists the timelines that another cluster owns. finding is from a verification.
	disowned []uint64
	finding  string
	// stalled has an element for each partition whose readers cannot continue.
	stalled []string
}

func (f *tierFacts) describe() apitypes.Tier {
	d := apitypes.Tier{
		Node: uint64(f.node), Enabled: f.URL != "", URL: f.URL, NextURL: f.NextURL,
		Objects: f.Objects, Bytes: f.Bytes, ReleasedObjects: f.Released, WaitingBytes: f.WaitingBytes, SlowedMs: f.Slowed.Milliseconds(),
		CacheBytes: f.reads.CachedBytes, CacheLimitBytes: f.reads.CacheLimit,
		TierTraffic: apitypes.TierTraffic{
			Uploads: f.UploadedObjects, UploadedBytes: f.UploadedBytes, FailedUploads: f.FailedUploads, DeletedObjects: f.DeletedObjects,
			Reads: int64(f.reads.Loads), ReadBytes: int64(f.reads.LoadedBytes), FailedReads: int64(f.reads.Failures),
		},
		FailingMs: f.FailingFor.Milliseconds(), StoppedTimelines: timelineNames(f.stopped), Warnings: health.MessagesOf(f.conditions()),
	}
	if d.Enabled {
		d.Timeline = timelineName(f.Timeline)
	}
	if f.Err != nil {
		d.Error = f.Err.Error()
	}
	return d
}

// timelineName returns a timeline as it appears in keys, and as restore.timeline takes it.
func timelineName(id uint64) string { return fmt.Sprintf("%016x", id) }

func timelineNames(ids []uint64) []string {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = timelineName(id)
	}
	return names
}

// VerifyTier compares the cluster's tiered objects with the bucket, and changes neither. A missing
// or damaged object is a part of the report, and no error.
func (o *Operator) VerifyTier(ctx context.Context, asked apitypes.VerifyTier, report Reporter) (result apitypes.TierReport, err error) {
	if err := o.RequireAdministrator(); err != nil {
		return result, err
	}
	var progress transfer
	err = o.askBucket(ctx, report, &progress, func(ctx context.Context) (err error) {
		var damaged map[uint64]bool
		if asked.Read {
			if damaged, err = o.findDamagedObjects(ctx, &progress); err != nil {
				return err
			}
		}
		// The listing comes last, because objects may be released and deleted during a long download.
		result, err = o.listTier(ctx, damaged)
		return err
	})
	return result, err
}

// ListTier is Operator.VerifyTier without the permission check and the download. The node must have
// a Broker.
func ListTier(ctx context.Context, n ops.Node) (apitypes.TierReport, error) {
	return (&Operator{node: n, broker: n.Broker()}).listTier(ctx, nil)
}

// compareWithBucket is Tiers.Verify, which is repeated if the bucket fails.
func (o *Operator) compareWithBucket(ctx context.Context) (r *tiers.Report, err error) {
	err = o.node.Backup().Retry().Do(ctx, func() (err error) {
		r, err = broker.AwaitValueContext(ctx, o.broker.Tiers.Verify)
		return err
	})
	return r, err
}

// listTier compares the tiered objects with a listing, and notes the findings. damaged is the result
// of findDamagedObjects, or nil if nothing was downloaded.
func (o *Operator) listTier(ctx context.Context, damaged map[uint64]bool) (apitypes.TierReport, error) {
	listing, err := o.compareWithBucket(ctx)
	if err != nil {
		return apitypes.TierReport{}, err
	}
	result := o.describeListing(listing, damaged)
	o.noteFindings(func(s *ops.SavedFindings) {
		if damaged == nil { // a listing cannot tell whether the content has been repaired
			damaged = s.WrongContent()
		}
		missing, wrong := unreadableObjects(listing, damaged)
		s.Objects = nil
		for _, x := range slices.Concat(missing, wrong) {
			s.Objects = append(s.Objects, ops.BadObject{Name: x.Name, Partition: x.Partition, First: x.First, Content: damaged[x.Name]})
		}
	})
	return result, nil
}

// findDamagedObjects downloads the live objects, and returns the names of those with wrong content.
func (o *Operator) findDamagedObjects(ctx context.Context, progress *transfer) (map[uint64]bool, error) {
	verifying := &o.node.Operations().Verifying
	if !verifying.TryLock() {
		return nil, errVerifying
	}
	defer verifying.Unlock()
	listing, err := o.compareWithBucket(ctx)
	if err != nil {
		return nil, err
	}
	from, _, opened := o.broker.Tiers.Bucket()
	if !opened {
		return nil, tiers.ErrNoStorage
	}
	from = o.node.Backup().Retry().Wrap(bucket.WithTimeout(from, objectReadTime))
	damaged, done := map[uint64]bool{}, int64(0)
	for i := range listing.Live {
		progress.set(done, listing.Bytes)
		object := &listing.Live[i]
		switch err := verifyObject(ctx, from, object); {
		case errors.Is(err, bucket.ErrNotFound): // the next listing tells whether it is still needed
		case errors.Is(err, store.ErrDamaged):
			damaged[object.Name] = true
		case err != nil:
			return nil, err
		}
		done += int64(object.Size)
	}
	progress.set(done, listing.Bytes)
	return damaged, nil
}

func verifyObject(ctx context.Context, from bucket.Bucket, o *tier.Object) error {
	return store.VerifyObject(ctx, from, store.Object{
		Key: o.Key(), Partition: o.Partition, First: o.First, Last: o.Last, MaxTime: o.MaxTime, LastID: o.LastID, Size: o.Size,
	})
}

// unreadableObjects returns the live objects that the bucket lacks, and those that have the wrong
// size or one of the given names.
func unreadableObjects(listing *tiers.Report, damagedNames map[uint64]bool) (missing, damaged []tier.Object) {
	for _, object := range listing.Live {
		switch resized, differs := listing.Resized[object.Name]; {
		case differs && !resized:
			missing = append(missing, object)
		case resized || damagedNames[object.Name]:
			damaged = append(damaged, object)
		}
	}
	return missing, damaged
}

func (o *Operator) describeListing(listing *tiers.Report, damagedNames map[uint64]bool) apitypes.TierReport {
	missing, damaged := unreadableObjects(listing, damagedNames)
	r := apitypes.TierReport{
		OK: len(missing)+len(damaged) == 0, Objects: listing.Objects, Bytes: listing.Bytes,
		MissingCount: len(missing), DamagedCount: len(damaged), UnknownCount: len(listing.Unknown),
		Missing: o.describeObjects(missing), Damaged: o.describeObjects(damaged), Unknown: []apitypes.StoredObject{},
	}
	for _, info := range apitypes.FirstReported(listing.Unknown) {
		r.Unknown = append(r.Unknown, apitypes.StoredObject{Key: info.Key, Bytes: info.Size})
	}
	return r
}

func (o *Operator) describeObjects(objects []tier.Object) []apitypes.TieredObject {
	list := []apitypes.TieredObject{}
	for _, object := range apitypes.FirstReported(objects) {
		list = append(list, apitypes.TieredObject{
			StoredObject: apitypes.StoredObject{Key: object.Key(), Bytes: int64(object.Size)},
			Of:           o.broker.DescribePartition(object.Partition), First: int64(object.First), Last: int64(object.Last),
			Remedy: o.broker.HowToDelete(object.Partition, object.Last+1),
		})
	}
	return list
}

// TakeOver makes this cluster the owner of timelines, so that it deletes the objects there that it
// no longer needs. Another cluster that still needs them loses records.
func (o *Operator) TakeOver(ctx context.Context, asked apitypes.TakeOver) (apitypes.TakenOver, error) {
	if err := o.RequireAdministrator(); err != nil {
		return apitypes.TakenOver{}, err
	}
	var only uint64
	if asked.Timeline != "" {
		var err error
		only, err = strconv.ParseUint(asked.Timeline, 16, 64)
		if err != nil || only == 0 {
			return apitypes.TakenOver{}, ops.Errorf(ops.Invalid, "%q is not a timeline, which has 16 hexadecimal digits", asked.Timeline)
		}
	}
	var taken []uint64
	err := o.askBucket(ctx, nil, new(transfer), func(ctx context.Context) (err error) {
		taken, err = o.node.Backup().TakeOver(ctx, only)
		return err
	})
	return apitypes.TakenOver{Timelines: timelineNames(taken)}, err
}

// noteFindings changes the node's findings. A verification succeeds even if the disk is full.
func (o *Operator) noteFindings(edit func(*ops.SavedFindings)) {
	if err := o.node.Operations().Findings.Change(edit); err != nil {
		o.node.Logger().Warn("the result of a verification cannot be saved, so a restart will forget it", "error", err)
	}
}
