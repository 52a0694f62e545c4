package diagnostics

import (
	"context"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/rpc"
	"github.com/polylog-mq/polylog/internal/record"
)

// servicePart starts or fetches a node's part. That takes several calls, because each must be answered within seconds.
var servicePart = rpc.JSONService[partRequest, partAnswer]("ops.bundle-part")

type partRequest struct {
	// Bundle identifies the bundle.
	Bundle string `json:"bundle"`
	// Seconds is above 0 in the request that starts the collection. The others fetch the part from Offset on.
	Seconds int `json:"seconds,omitempty"`
	Offset  int `json:"offset,omitempty"`
}

type partAnswer struct {
	Node    record.NodeID `json:"node"`
	Refusal string        `json:"refusal,omitempty"`
	// Size is that of the whole part, and 0 until the part is ready.
	Size  int    `json:"size,omitempty"`
	Chunk []byte `json:"chunk,omitempty"`
}

// Collector collects a node's parts of bundles, one at a time. It is safe for concurrent use.
type Collector struct {
	node    record.NodeID
	peers   rpc.Carrier
	sources map[string]Source
	stopped context.Context //nolint:containedctx // a collection outlives the call that starts it, and ends with the node
	stop    context.CancelFunc

	mu sync.Mutex
	// bundle is the id of the latest bundle, and "" once its part is dropped. part is nil while it is being collected.
	bundle string
	part   []byte
}

// NewCollector returns the Collector of a node. The map has its sources by name.
func NewCollector(node record.NodeID, peers rpc.Carrier, sources map[string]Source) *Collector {
	stopped, stop := context.WithCancel(context.Background())
	return &Collector{node: node, peers: peers, sources: sources, stopped: stopped, stop: stop}
}

// ServePeers lets the other nodes include this node in their bundles.
func (c *Collector) ServePeers() {
	servicePart.Handle(c.peers, func(r partRequest) (partAnswer, bool) { return c.serve(r), c.stopped.Err() == nil })
}

// Stop ends a running collection.
func (c *Collector) Stop() { c.stop() }

func (c *Collector) serve(r partRequest) partAnswer {
	c.mu.Lock()
	defer c.mu.Unlock()
	a := partAnswer{Node: c.node}
	switch {
	case r.Seconds > 0 && c.bundle != "" && c.part == nil:
		a.Refusal = ErrBusy.Error()
	case r.Seconds > 0:
		c.bundle, c.part = r.Bundle, nil
		go c.run(r.Bundle, time.Duration(min(r.Seconds, MaxSeconds))*time.Second)
	case r.Bundle != c.bundle || r.Offset < 0 || r.Offset > len(c.part):
		a.Refusal = "it has restarted, or has started another bundle"
	case c.part != nil:
		end := min(r.Offset+chunkBytes, len(c.part))
		a.Size, a.Chunk = len(c.part), c.part[r.Offset:end]
		if end == len(c.part) {
			c.bundle, c.part = "", nil
		}
	}
	return a
}

func (c *Collector) run(bundle string, window time.Duration) {
	part := collect(c.stopped, window, c.sources)
	c.mu.Lock()
	c.part = part
	c.mu.Unlock()
	_ = pause(c.stopped, keepTime) // a node that stops drops the part at once
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bundle == bundle {
		c.bundle, c.part = "", nil
	}
}
