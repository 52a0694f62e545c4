package osfs

import (
	"os"
	"testing"
)

func TestListCompletesAnInterruptedRemoval(t *testing.T) {
	d := newFolder(t)
	d.check(os.WriteFile(d.path(removedPrefix+"X"), []byte("a segment"), 0o600))
	d.expectNames()
	if left, err := os.ReadDir(d.dir); err != nil || len(left) > 0 {
		t.Errorf("the folder still has %v, %v", left, err)
	}
}

// Package os opens files as a virus scanner may, without FILE_SHARE_DELETE.
func TestRemoveWaitsForAnotherProgram(t *testing.T) {
	d := newFolder(t)
	d.check(d.create("segment", "old").Close())
	scanner, err := os.Open(d.path("segment"))
	d.check(err)
	removed := make(chan error)
	go func() { removed <- d.fs.Remove(d.path("segment")) }()
	for range 100 {
		d.expectNames("segment")
	}
	d.check(scanner.Close())
	d.check(<-removed)
	d.expectNames()
}
