// Package member holds the cluster's membership: its nodes, the certificate authority that
// signs their keys, invitations, and the placement of shards on nodes.
//
// State belongs to the metadata group. Its snapshots are immutable. A standalone node that has
// never issued an invitation has an empty State.
//
// Node ids are never reused: a node that lost its disk rejoins with a new id. [Start] detects a
// node that runs on an outdated copy of its disk. Each start increments a counter in the node's
// data folder, and the log records the highest value seen.
package member
