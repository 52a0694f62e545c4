package registry

import (
	"context"
	"fmt"

	"golang.org/x/sync/semaphore"

	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/record/schema"
)

// gate bounds the number and the memory of concurrent compilations. A caller takes a token,
// collects the schema's references, and then reserves memory for compiling them.
type gate struct {
	// tokens holds one element for each caller that has entered.
	tokens chan struct{}
	memory *semaphore.Weighted
	budget *budget.Budget // may be nil
}

func newGate(b *budget.Budget) gate {
	return gate{make(chan struct{}, maxParsers), semaphore.NewWeighted(maxCompileMemory), b}
}

// enter waits for a token. Unless it fails, g.leave must follow.
func (g gate) enter(ctx context.Context) error {
	select {
	case g.tokens <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("waiting to parse a schema: %w", ctx.Err())
	}
}

func (g gate) leave() { <-g.tokens }

// reserve waits until texts of the given size may be compiled. A compilation that needs more than
// maxCompileMemory runs alone.
//
// The memory counts against the node's budget, so that other requests wait for it. The caller
// itself waits only here: its request already holds budget memory, and could wait for itself.
func (g gate) reserve(ctx context.Context, textBytes int) (release func(), err error) {
	cost := schema.CompileMemory(textBytes)
	weight := int64(min(cost, maxCompileMemory))
	if err := g.memory.Acquire(ctx, weight); err != nil {
		return nil, fmt.Errorf("waiting for memory to parse a schema: %w", err)
	}
	if g.budget == nil {
		return func() { g.memory.Release(weight) }, nil
	}
	client := g.budget.Open("the schema registry", nil, func() {}) // it never stalls
	reserved := client.Requests.NewReservation()
	reserved.Resize(cost)
	return func() {
		client.Close()
		g.memory.Release(weight)
	}, nil
}
