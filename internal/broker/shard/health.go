package shard

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/store"
)

// Memory is the process's memory usage.
type Memory struct {
	// Used and Limit are bytes; a Limit of 0 means unlimited. Cache is the memory of recent
	// records, which is not part of Used: it is released on demand.
	Used, Limit, Cache uint64
	// Low means that new records must be refused until memory usage falls.
	Low bool
}

// Health is the state of a node's store and memory.
type Health struct {
	store.Health
	Memory Memory
	// Forwards means that the node accepts records although its disk is full, because other nodes lead
	// all shards and store the records without it.
	Forwards bool
	// FollowersFull means that a shard which this node leads refuses records, because too few of its
	// voters have disk space.
	FollowersFull bool
}

func (h *Health) ownDiskRefuses() bool { return h.State == store.DiskFull && !h.Forwards }

// diskRefuses reports whether the node refuses the records of any shard for lack of disk space.
func (h *Health) diskRefuses() bool { return h.ownDiskRefuses() || h.FollowersFull }

// Low lists the resources that block appends, by RabbitMQ's names: "memory", "disk". A
// store failure is not listed.
func (h *Health) Low() (resources []string) {
	if h.Memory.Low {
		resources = append(resources, "memory")
	}
	if h.diskRefuses() {
		resources = append(resources, "disk")
	}
	return resources
}

// refusal returns the error with which a node in this state refuses records, or nil. diskFull says
// whether a disk that those records need is full.
func (h *Health) refusal(diskFull bool) error {
	switch {
	case h.State == store.Dead:
		return fmt.Errorf("%w: %w", ErrStorage, h.Err)
	case diskFull:
		return ErrDiskFull
	case h.Memory.Low:
		return ErrMemoryLow
	}
	return nil
}

// Health returns this node's current health.
func (n *Node) Health() Health {
	h := Health{Health: n.Store.Health()}
	if n.Memory != nil {
		h.Memory = n.Memory()
	}
	n.addFullDisks(&h)
	return h
}
