package tiers

import (
	"context"
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// ErrNoMarker reports a place that is not the cluster's bucket, or that has been emptied.
var ErrNoMarker = errors.New("the cluster's marker is missing: check that all nodes see the same bucket or folder, that it is mounted, and that nothing else deletes objects in it")

// RequireMarker returns a bucket whose Put and List fail unless it has the marker of a place. An
// unmounted folder looks like an empty bucket, and would accept objects that are then lost.
func RequireMarker(b bucket.Bucket, p tier.Place) bucket.Bucket {
	return markedBucket{b, p.MarkerKey()}
}

type markedBucket struct {
	bucket.Bucket
	marker string
}

// Put implements bucket.Bucket. It reads the marker before and after the write, because the folder
// may be mounted or unmounted in between.
func (b markedBucket) Put(ctx context.Context, key string, data []byte) error {
	if err := b.check(ctx); err != nil {
		return err
	}
	if err := b.Bucket.Put(ctx, key, data); err != nil {
		return err
	}
	return b.check(ctx)
}

// List implements bucket.Bucket.
func (b markedBucket) List(ctx context.Context, prefix string, each func(bucket.Info) error) error {
	if err := b.Bucket.List(ctx, prefix, each); err != nil {
		return err
	}
	return b.check(ctx)
}

func (b markedBucket) check(ctx context.Context) error {
	data, err := b.Get(ctx, b.marker, 0, int64(len(b.marker))+1)
	if errors.Is(err, bucket.ErrNotFound) || err == nil && string(data) != b.marker {
		err = ErrNoMarker
	}
	if err != nil {
		return fmt.Errorf("reading %s: %w", b.marker, err)
	}
	return nil
}
