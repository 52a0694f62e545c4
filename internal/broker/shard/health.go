package shard

import (
	"fmt"
	"time"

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

// Exhausted reports whether memory is really low. A limit of one byte stands for 0 %, which an operator sets to
// block publishers.
func (m Memory) Exhausted() bool { return m.Low && m.Limit > 1 }

// Health is the state of a node's store and memory.
type Health struct {
	store.Health
	Memory Memory
	// Forwards means that the node accepts records although its disk is full, because other nodes lead
	// all shards and store the records without it.
	Forwards bool
	// ForwardsForMemory is the same for a node that is low on memory.
	ForwardsForMemory bool
	// FollowersFull means that a shard which this node leads refuses records, because too few of its
	// voters have disk space.
	FollowersFull bool
	// LeaderLowOnMemory means that another node leads a data shard although it has a memory alarm.
	LeaderLowOnMemory bool

	// exhaustedAt is when the cached health first saw Memory.Exhausted (clock.Mono).
	exhaustedAt time.Duration
}

func (h *Health) ownDiskRefuses() bool { return h.State == store.DiskFull && !h.Forwards }

func (h *Health) memoryRefuses() bool { return h.Memory.Low && !h.ForwardsForMemory }

// diskRefuses reports whether the node refuses the records of any shard for lack of disk space.
func (h *Health) diskRefuses() bool { return h.ownDiskRefuses() || h.FollowersFull }

// Low lists the resources that block appends, by RabbitMQ's names: "memory", "disk". A
// store failure is not listed.
func (h *Health) Low() (resources []string) {
	if h.memoryRefuses() {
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
	case h.memoryRefuses():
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
	h.ForwardsForMemory = h.Memory.Exhausted() && n.forwarding.Load() && !n.leadsAny()
	h.LeaderLowOnMemory = n.anyLeaderAlarmed()
	return h
}
