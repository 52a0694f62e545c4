package shard

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/store"
)

// Memory is the process's memory usage.
type Memory struct {
	// Used and Limit are bytes; a Limit of 0 is none. Cache is what recent records
	// take beside Used: it is given back when others need it.
	Used, Limit, Cache uint64
	// Low means that new records must be refused, until less is used.
	Low bool
}

// Health is the state of a node's store and memory.
type Health struct {
	store.Health
	Memory Memory
}

// Low lists the resources that block appends, by RabbitMQ's names: "memory", "disk". A
// store failure is not listed.
func (h *Health) Low() (resources []string) {
	if h.Memory.Low {
		resources = append(resources, "memory")
	}
	if h.State == store.DiskFull {
		resources = append(resources, "disk")
	}
	return resources
}

// refusal says why a node in this state takes no records, nil if it does.
func (h *Health) refusal() error {
	switch {
	case h.State == store.Dead:
		return fmt.Errorf("%w: %w", ErrStorage, h.Err)
	case h.State == store.DiskFull:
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
	return h
}
