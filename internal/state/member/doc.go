// Package member holds the cluster's membership: its nodes, the certificate authority that
// signs their keys, invitations, and the placement of shards on nodes.
//
// State belongs to the metadata group. Its snapshots are immutable. A standalone node that has
// never issued an invitation has an empty State.
//
// [Snapshot.Plan] decides where the replicas go (ADR 55). It is a pure function of a snapshot and
// of [Facts] about the nodes. A replica moves in three logged steps:
//
//	Place   voters 1 2 3, learner 4   node 4 copies the shard
//	Place   voters 1 2 4              once node 4 has caught up; node 3 keeps its replica
//	Placed                            the Raft group has changed; node 3 drops its replica
//
// Node ids are never reused: a node that lost its disk rejoins with a new id. [Start] detects a
// node that runs on an outdated copy of its disk. Each start increments a counter in the node's
// data folder, and the log records the highest value seen.
package member
