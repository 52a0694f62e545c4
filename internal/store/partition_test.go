package store

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestDeletedPartitionIsFreedAndStaysDeleted(t *testing.T) {
	o := Options{FS: vfs.NewMem()}
	x := openSimple(t, o)
	x.put(1, 10, 1, 1, 2)
	x.s.DropPartition(0, x.last, 1)
	for _, when := range []string{"a checkpoint", "a restart"} {
		x.checkpoint()
		x.put(1, 10, 1, 1, 2)
		if _, _, err := x.s.Bounds(1); !errors.Is(err, ErrNoPartition) || x.s.Usage().Partitions != 1 {
			t.Errorf("after %s the store has %d partitions, and the deleted one returns %v", when, x.s.Usage().Partitions, err)
		}
		x.checkpoint()
		x.reopen(t, o)
	}
	if err := x.s.Close(); err != nil {
		t.Fatal(err)
	}
}
