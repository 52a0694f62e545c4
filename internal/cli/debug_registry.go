package cli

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

// dumpRegistry lists the schema registry in a checkpoint folder. It reads an in-memory copy,
// because opening a checkpoint writes to the folder.
func dumpRegistry(fs vfs.FS, dir string, w io.Writer) error {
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
	state, kind := subject.New(), byte(shard.KindSubject)
	err = db.PagesBetween(record.MetadataShard, []byte{kind}, []byte{kind + 1}, func(key, value []byte) error {
		return state.RestorePage(key[1:], value)
	})
	if err = errors.Join(err, db.Close()); err == nil {
		err = state.Restored()
	}
	if err == nil {
		_, err = io.WriteString(w, state.Snapshot().Dump())
	}
	return err
}
