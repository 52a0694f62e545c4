// Package metadata holds the cluster-wide definitions: topics, queues, exchanges,
// bindings, policies, users and parameters.
//
// It is the state machine of the metadata group. The leader sends each definition to
// the affected shards, retrying until they have applied it (sending.go), and then
// answers. Client-visible state is published for any goroutine to read.
package metadata
