// Package ops is what operators ask of a broker, and what they do to it. Each operation is one
// method of Operator, which the console and the API under /v1/ both call. The command line calls
// that API. The console, the metrics and the health checks also take their numbers from this
// package, so they agree.
//
// Larger subjects have packages of their own: groups, mirrors, search, browse and schemas. Each has
// an Operator that embeds this one, so all ask for permissions in the same way. A few functions and
// methods here are exported only for them, and for package checkup, which collects what the Monitor judges.
//
// Nothing is counted per message: each call reads state that the broker keeps anyway. Calls read
// this node's replicas, so every node can report on the whole cluster. Only the Sampler and the
// Operations run in the background.
package ops
