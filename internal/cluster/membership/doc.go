// Package membership runs a node as a member of its cluster. It founds the cluster on
// the first invitation, joins one from an empty folder, admits other nodes, logs each
// start, and places the shards' replicas (ADR 55). A gateway (ADR 52) gets a replica of the
// metadata group only.
//
// The authoritative cluster state is in the metadata group's log (state/member); the
// Folder holds the data that a node needs before it can read that log. Everything else
// is soft state: the nodes exchange status reports each second, and the metadata
// group's leader plans from them. Each shard's leader carries out its part one step at
// a time, starting from the current members, so a lost planner or a half-finished plan
// does no harm. Each node creates and drops its own replicas. All these steps begin with
// a ReadIndex of the metadata group, so that no node acts on an old placement.
//
// The simulator runs this package (ADR 51). It must therefore read the time, start
// goroutines, wait and reach other nodes only through its Environment, hold no mutex
// while it waits, and do nothing in the order of a map.
//
// On a standalone node this package only waits for an invitation.
package membership
