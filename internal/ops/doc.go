// Package ops is what operators ask of a broker, and what they do to it. Each operation is one
// method of an Operator, which the console and the API under /v1/ both call. The command line calls
// that API. The console, the metrics and the health checks also take their numbers from these
// packages, so they agree.
//
// This package has what all subjects share: the Node, permissions, errors, the Definer and the Meter. It
// also has the operations on queues, policies, parameters and connections, and HTTP ingest. Every other
// subject is a package, such as topics, routing, groups, accesscontrol, cluster or storage. Its function For
// takes this package's Operator, so all ask for permissions in the same way. Some functions and methods here
// are exported only for those packages.
//
// Three packages look for problems:
//
//   - healthcollector observes a running cluster;
//   - health judges those observations, without any I/O;
//   - productioncheck compares settings and definitions with the production checklist.
//
// Nothing is counted per message: each call reads state that the broker keeps anyway. Calls read
// this node's replicas, so every node can report on the whole cluster. Only the Sampler and the
// Operations run in the background.
package ops
