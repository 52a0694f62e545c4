package ops

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/inspect"
)

const (
	// maxSearches is how many parts of searches a node runs at once. Another one waits for up to maxSearchWait.
	maxSearches   = 2
	maxSearchWait = 5 * time.Second
)

// Searches is what the searches of a node share. The zero value is ready, and safe for concurrent use.
type Searches struct {
	Schemas inspect.Schemas
	// Requests, Bytes and Matches count the completed parts since the node's start. Running is
	// the number of parts under way.
	Requests, Bytes, Matches, Running atomic.Int64

	once  sync.Once
	slots chan struct{}
}

// Enter waits until fewer than maxSearches run. Without an error the caller must call Leave.
func (s *Searches) Enter(ctx context.Context) error {
	s.once.Do(func() { s.slots = make(chan struct{}, maxSearches) })
	ctx, cancel := context.WithTimeout(ctx, maxSearchWait)
	defer cancel()
	select {
	case s.slots <- struct{}{}:
		s.Running.Add(1)
		return nil
	case <-ctx.Done():
		return Errorf(Overloaded, "this node is busy with other searches; try again, or ask another node")
	}
}

// Leave lets the next search run.
func (s *Searches) Leave() {
	s.Running.Add(-1)
	<-s.slots
}
