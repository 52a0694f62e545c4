// Package cluster has the operations on a cluster: its status, inviting, draining and retiring nodes, moving shards,
// finishing an upgrade, the clock, and the recovery of a shard that has lost its majority.
package cluster
