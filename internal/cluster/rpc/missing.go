package rpc

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/record"
)

// The usual reasons why a node has not answered. Users read them after the node's name.
var (
	ErrUnreachable = errors.New("unreachable")
	ErrTimeout     = errors.New("timed out")
	ErrNotServed   = errors.New("not ready for the request")
)

// Failure says why a node has not answered.
type Failure struct {
	Node record.NodeID
	Err  error
}

// Missing lists the nodes that have not answered. A result is whole if the list is empty.
type Missing []Failure

// Has reports whether the node is missing.
func (m Missing) Has(node record.NodeID) bool {
	return slices.ContainsFunc(m, func(f Failure) bool { return f.Node == node })
}

// Nodes returns the ids of the nodes.
func (m Missing) Nodes() (ids []uint64) {
	for _, f := range m {
		ids = append(ids, uint64(f.Node))
	}
	return ids
}

// String returns a text such as "node 2 (unreachable), node 3 (timed out)".
func (m Missing) String() string {
	var names []string
	for _, f := range m {
		names = append(names, fmt.Sprintf("node %d (%v)", f.Node, f.Err))
	}
	return strings.Join(names, ", ")
}
