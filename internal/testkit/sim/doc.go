// Package sim runs whole clusters of the product's own code (store, Raft host, state machines,
// broker, membership) in one goroutine and in virtual time. A seed determines the clients and
// the faults, and the clients' observations are checked against the product's guarantees. It is
// test-only: only its own command imports it.
//
// A run has two phases. In the first, faults may do anything that leaves the cluster
// recoverable, and no safety check may fail. Then all faults are healed, and the cluster must
// make progress and converge within a time limit. README.md says how to read a failure.
package sim
