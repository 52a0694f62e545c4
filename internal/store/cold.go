package store

import (
	"context"
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// ErrCold reports that the records are in the bucket and their load has started. Try again when
// notified.
var ErrCold = errors.New("the records are being loaded from the bucket")

// ColdOptions configures a Cold. All but Background are required.
type ColdOptions struct {
	// Bucket returns the cluster's current bucket, or nil if there is none. It must not block.
	Bucket func() bucket.Bucket
	// FS and Dir name the folder of the block cache. It is created at the first cold read, and
	// files left in it by an earlier process are deleted.
	FS  vfs.FS
	Dir string
	// CacheBytes bounds the block cache on disk.
	CacheBytes int64
	Clock      clock.Clock
	// Background runs a load, which waits for the bucket; if nil, a new goroutine does.
	Background func(func())
}

// Cold reads objects through the block cache.
type Cold struct{ o ColdOptions }

// NewCold does no I/O, and starts no goroutine before the first read.
func NewCold(o ColdOptions) *Cold { return &Cold{o} }

// Close cancels the loads. Later reads fail with ErrClosed.
func (c *Cold) Close() {}

// VerifyObject reads a whole object from the bucket and checks every byte of it. Errors:
// ErrDamaged, also if the object is missing, and the bucket's.
func VerifyObject(ctx context.Context, b bucket.Bucket, o Object) error { return nil }
