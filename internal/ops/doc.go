// Package ops measures what operators need to know about a broker: how far consumers are
// behind, which queues hold dead letters, and whether the node is healthy. The console, the
// metrics and the health checks all take their numbers from this package, so they agree.
//
// Nothing runs in the background and nothing is counted per message: each call reads state that
// the broker keeps anyway. Calls read this node's replicas, so every node can report on the
// whole cluster.
package ops
