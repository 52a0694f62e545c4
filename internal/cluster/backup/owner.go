package backup

import (
	"context"
	"slices"

	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// A cluster is known by the timeline that it writes to. Only the owner of a timeline deletes
// there, and at first that is the cluster which writes to it. Numbered markers change the owner.

// nobody is the owner that a stop marker names.
const nobody = 0

// owner returns the timeline's owner, and the number of its last marker. If two clusters have
// written a marker with that number, neither is the owner.
func (t timeline) owner(ctx context.Context) (owner, marker uint64, err error) {
	owner = t.id
	err = t.list(ctx, t.ownerFolder(), 2, func(_ bucket.Info, n []uint64) {
		owner = n[1]
		if n[0] == marker {
			owner = nobody
		}
		marker = n[0]
	})
	return owner, marker, err
}

// transfer writes a marker that names a new owner, if accept returns true for the present one. It
// reports whether it has written one.
func (t timeline) transfer(ctx context.Context, to uint64, accept func(owner uint64) bool) (bool, error) {
	owner, marker, err := t.owner(ctx)
	if err != nil || owner == to || !accept(owner) {
		return false, err
	}
	err = t.put(ctx, keyOf(t.ownerFolder(), marker+1, to), nil)
	return err == nil, err
}

// transferAll gives those of the timelines that have one of the given owners to another.
func transferAll(ctx context.Context, b bucket.Bucket, timelines, from []uint64, to uint64) error {
	for _, id := range timelines {
		if _, err := (timeline{b, id}).transfer(ctx, to, func(owner uint64) bool { return slices.Contains(from, owner) }); err != nil {
			return err
		}
	}
	return nil
}

// stopDeleting writes the stop markers that the cluster owes after leaving a timeline. Two
// clusters now need the objects that it owned, and neither knows which ones the other needs.
func (t *target) stopDeleting(ctx context.Context) error {
	if t.Left == 0 {
		return nil
	}
	return transferAll(ctx, t.bucket, t.Former, []uint64{t.Left}, nobody)
}

// timelines returns the cluster's timelines, the present one last.
func (t *target) timelines() []uint64 { return append(slices.Clone(t.Former), t.id) }
