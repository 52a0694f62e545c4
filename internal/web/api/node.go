package api

import (
	"net/http"
	"reflect"
	"time"

	"github.com/google/uuid"

	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/store"
)

func nodeRoutes() []endpoint {
	return []endpoint{{
		pattern: "GET /v1/node", summary: "Describe this node", response: reflect.TypeFor[node](), permission: monitorPermission,
		unguarded: func(n ops.Node) http.Handler {
			return RequireMonitor(n, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, http.StatusOK, describe(n)) }))
		},
	}}
}

// node is the answer to GET /v1/node.
type node struct {
	Version   string            `json:"version"`
	State     string            `json:"state"`
	Started   time.Time         `json:"started"`
	Cluster   string            `json:"cluster,omitempty"`
	Node      uint64            `json:"node,omitempty"`
	Listeners map[string]string `json:"listeners"`
	Disk      *disk             `json:"disk,omitempty"`
	Memory    *memory           `json:"memory,omitempty"`
}

type disk struct {
	State string `json:"state"` // ok, warn, full, dead
	Free  uint64 `json:"freeBytes"`
	Total uint64 `json:"totalBytes"`
}

type memory struct {
	State string `json:"state"` // ok, low
	Used  uint64 `json:"usedBytes"`
	Limit uint64 `json:"limitBytes,omitempty"`
	Cache uint64 `json:"cacheBytes"` // not in usedBytes
	// The two halves of the memory budget.
	Requests budgetUsage `json:"requests"`
	Answers  budgetUsage `json:"answers"`
}

type budgetUsage struct {
	Limit       int64 `json:"budgetBytes"`
	Reserved    int64 `json:"reservedBytes"`
	Waiting     int   `json:"waiting"`
	Disconnects int64 `json:"disconnects"`
}

func describeUsage(u budget.Usage) budgetUsage {
	return budgetUsage{u.Limit, u.Reserved, u.Waiting, u.Disconnects}
}

func describe(s ops.Node) node {
	n := node{
		Version: s.Version(), State: s.State().String(), Started: s.Started().UTC(),
		Listeners: ops.Addresses(s.Listening()),
	}
	b := s.Broker()
	if b == nil {
		return n
	}
	n.Cluster, n.Node = uuid.UUID(b.ClusterID()).String(), uint64(b.NodeID())
	h := b.Health()
	n.Disk = &disk{diskStates[h.State], h.Free, h.Total}
	requests, answers := s.Budget().Usage()
	n.Memory = &memory{"ok", h.Memory.Used, h.Memory.Limit, h.Memory.Cache, describeUsage(requests), describeUsage(answers)}
	if h.Memory.Low {
		n.Memory.State = "low"
	}
	return n
}

var diskStates = map[store.HealthState]string{
	store.Healthy: "ok", store.DiskWarn: "warn", store.DiskFull: "full", store.Dead: "dead",
}
