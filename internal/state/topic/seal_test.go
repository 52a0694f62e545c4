package topic

import (
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/testkit/script"
)

// This file has the verbs of testdata/seal.txt.

// deletionOf returns the deletion of the topic that a command names, with count=... and keep=....
func deletionOf(c *script.Command) DeleteSealed {
	return DeleteSealed{UUID: uuid(c.Args[0], 1), Count: TrashCount(c.Int("count", 0)), KeepMs: c.Int("keep", 0)}
}

func (w *world) seal(c *script.Command) string {
	return w.applyShard(shardOf(c), &Seal{record.PartitionID(c.Int("p", 1)), record.Offset(c.Int("end", int64(AnyEnd))), deletionOf(c)})
}

func (w *world) deleteSealed(c *script.Command) string {
	_, out := w.apply(new(deletionOf(c)))
	return out
}

func (w *world) restore(c *script.Command) string {
	_, out := w.apply(&RestoreTopic{TrashEntry: TrashEntry{uuid(c.Args[0], 1), TrashCount(c.Int("count", 1))}})
	return out
}

func (w *world) status(c *script.Command) string {
	switch _, p := w.partition(c); {
	case p == nil:
		return "dropped"
	case p.Sealed():
		return "sealed"
	case p.Trashed():
		return "in the trash"
	}
	return "live"
}
