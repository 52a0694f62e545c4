// Package healthcollector collects a node's observations, and has its ops.Monitor judge them. It states facts and names
// conditions; package health decides what they mean (ADR 90).
//
// Every node observes the whole cluster, from its own replicas where it has them. A round asks each shard once for all
// checks. It reads the disk only for lagging logs, for backlogs that are older than the node's history, and for dead
// letters.
package healthcollector
