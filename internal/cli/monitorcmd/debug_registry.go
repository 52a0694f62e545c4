package monitorcmd

import (
	"errors"
	"fmt"
	"io"
	"log/slog"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/subject"
	"github.com/polylog-mq/polylog/internal/store/checkpoint"
)

// dumpRegistry lists the schema registry in a checkpoint folder.
func dumpRegistry(fs vfs.FS, dir string, w io.Writer) error {
	return readCheckpoint(fs, dir, func(restore restoreFunc) error {
		state := subject.New()
		err := restore(record.MetadataShard, shard.KindSubject, state)
		if err == nil {
			_, err = io.WriteString(w, state.Snapshot().Dump())
		}
		return err
	})
}

// restoreFunc restores a new state from a Raft group's pages of one kind.
type restoreFunc func(id record.ShardID, kind shard.Kind, state shard.Section) error

// readCheckpoint lets read restore states from a checkpoint folder. It opens an in-memory copy,
// because opening a checkpoint writes to the folder.
func readCheckpoint(fs vfs.FS, dir string, read func(restoreFunc) error) error {
	const name = "checkpoint"
	if _, err := fs.Stat(dir); err != nil {
		return err
	}
	copied := vfs.NewMem()
	if _, err := vfs.Clone(fs, copied, dir, name); err != nil {
		return fmt.Errorf("reading %s: %w", dir, err)
	}
	db, err := checkpoint.Open(copied, name, slog.New(slog.DiscardHandler), false)
	if err != nil {
		return fmt.Errorf("opening %s: %w", dir, err)
	}
	err = read(func(id record.ShardID, kind shard.Kind, state shard.Section) error {
		err := db.PagesBetween(id, []byte{byte(kind)}, []byte{byte(kind) + 1}, func(key, value []byte) error {
			return state.RestorePage(key[1:], value)
		})
		if err != nil {
			return err
		}
		return state.Restored()
	})
	return errors.Join(err, db.Close())
}
