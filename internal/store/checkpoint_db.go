package store

import (
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/checkpoint"
)

// checkpointDB is the store's view of a checkpoint.DB. The interface keeps builds short: with
// a field of the concrete type, Go compiles Pebble's generic trees and caches again in every
// package that can reach a Store.
type checkpointDB interface {
	Load() (*checkpoint.State, error)
	Commit(c *checkpoint.Cut) (written int, err error)
	Reached(e checkpoint.End) error
	Stage(fs vfs.FS, g record.ShardID) (checkpoint.Staged, error)
	Pages(g record.ShardID, yield func(key, value []byte) error) error
	PagesBetween(g record.ShardID, from, to []byte, yield func(key, value []byte) error) error
	Verify(pace func(bytes int64) bool) (replaced string, err error)
	Close() error
}
