package store

import (
	"errors"
	"runtime"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/record"
)

// A rewrite of a file that is half installed would lose the partitions that are not attached yet.
func TestRewriteIgnoresAnImportUntilItIsInstalled(t *testing.T) {
	leader := openSimple(t, Options{FS: vfs.NewMem(), WALFileSize: 64 << 10, TailBytes: 1})
	defer leader.s.Close()
	for i := range 60 {
		leader.put(1+i%4, 700, int64(i), record.PartitionID(1+i%3))
	}
	s := openSimple(t, Options{FS: vfs.NewMem(), WALFileSize: 64 << 10}).s
	defer s.Close()
	im := s.NewImport(0)
	send(t, leader, im, 3000)

	// A reader's lock stops the installation at this partition.
	last := s.partitions.make(3)
	last.mu.RLock()
	committed := make(chan error, 1)
	go func() {
		err := im.AddPages([]Page{{[]byte("new"), []byte("y")}})
		committed <- errors.Join(err, im.Commit(GroupCut{Applied: 60, Term: 3, Conf: []byte("c"), CompactTo: 60}))
	}()
	for len(committed) == 0 && last.mu.TryRLock() { // it fails once a writer waits
		last.mu.RUnlock()
		runtime.Gosched()
	}
	early, _ := s.candidates()
	last.mu.RUnlock()
	if err := <-committed; err != nil {
		t.Fatal(err)
	}
	if late, _ := s.candidates(); len(early) > 0 || len(late) == 0 {
		t.Errorf("a rewrite could choose among %d files during the installation, and %d after it", len(early), len(late))
	}
	checkImported(t, s, leader)
}
