// Package ops measures what operators ask of a broker: how far consumers are behind,
// where dead letters gather, and whether the node is healthy. The console, the metrics
// and the health checks all take their numbers from here, so they agree.
//
// Nothing runs in the background and nothing is counted per message: each call reads
// state that the broker keeps anyway. It reads this node's replicas, so every node of a
// cluster can answer for all of it.
package ops
