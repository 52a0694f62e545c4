package shard

import (
	"sync"
	"testing"

	"github.com/polylog-mq/polylog/internal/store"
)

// TestReadBesideTheLoop reads while partitions are being defined, as a queue's read-ahead does.
// The race detector fails it if Read touches the loop's state.
func TestReadBesideTheLoop(t *testing.T) {
	x := newFixture(t)
	p := x.s.parts[1]
	var reader sync.WaitGroup
	reader.Go(func() {
		if err := x.s.Read(new(store.Result), p, 0, 1, 1); err != nil {
			t.Error(err)
		}
	})
	x.define(2, p.Settings(), 1, 2, 3, 4)
	reader.Wait()
}
