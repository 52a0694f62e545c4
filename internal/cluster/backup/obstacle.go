package backup

import (
	"context"
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/tiers"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// Obstacle returns a failure of this node that delays a cut until an operator acts, or nil. newBases
// is as for Now. A recorded failure of the bucket may have been repaired since the last attempt, so
// Obstacle calls the bucket to confirm it.
func (b *Backup) Obstacle(ctx context.Context, newBases bool) error {
	status, tier := b.Status(), b.o.Broker.Tiers.Status()
	switch {
	case b.o.Inspecting:
		return ErrInspecting
	case status.KeyErr != nil && !newBases && b.leads(record.MetadataShard):
		return status.KeyErr
	case !needsOperator(status.Err) && !needsOperator(tier.Err):
	case !status.Enabled:
		tier.ChangeErr = b.probeURL(ctx, tier.NextURL)
		if needsOperator(tier.ChangeErr) {
			return tier.Explain(ErrNoBackup)
		}
	case slices.ContainsFunc(b.groups(), b.leads): // otherwise the other nodes upload everything
		if err := b.probeTimeline(ctx); needsOperator(err) {
			return err
		}
	}
	return nil
}

// needsOperator reports whether an error of the bucket is one that waiting does not end.
func needsOperator(err error) bool {
	return errors.Is(err, bucket.ErrDenied) || errors.Is(err, bucket.ErrNoBucket) || errors.Is(err, tiers.ErrNoMarker)
}

// probeURL makes a short listing in a bucket that is not the cluster's yet.
func (b *Backup) probeURL(ctx context.Context, url string) error {
	in, err := b.o.Open(url)
	if err != nil {
		return err
	}
	return timeline{bucket: bucket.WithTimeout(in, callTimeout)}.list(ctx, timelinesFolder, 1, func(bucket.Info, []uint64) {})
}

// probeTimeline repeats the write that announces the cluster's timeline.
func (b *Backup) probeTimeline(ctx context.Context) error {
	t, err := b.target()
	if err != nil {
		return err
	}
	return t.announce(ctx)
}

// announce writes the empty object by which List finds the timeline.
func (t timeline) announce(ctx context.Context) error {
	return t.put(ctx, keyOf(timelinesFolder, t.id), nil)
}
