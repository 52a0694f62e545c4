// Package connect runs connectors as jobs, and manages them for Kafka Connect's REST API (ADR 59).
//
//	plugin, data        what a connector implements, and the data model
//	convert, transform  converters and the general transforms
//	rest                the bodies of the API
//	feed                what a source writes for a captured SQL table (feeds.go)
//
// Each task has two halves. The connector blocks on the network in a goroutine of its own (run.go), which
// also converts and transforms. It lists what it wants committed as changes, and the job's steps
// (task.go) apply them in order to the position and the outputs:
//
//	source:  connector ─ Emit, Advance ─────────► changes ─► Step ─► one commit: records and position
//	sink:    connector ─ Advance, Store, Reject ─► changes ─► Step ─► one commit: dead letters and position
//	              ▲                                            │
//	              └──────────── Poll ◄──── records ────────────┘
//
// A task that consumes a queue (run_queue.go) gets its messages from the queue and settles them there.
//
// A connector's job has its configuration in the spec (spec.go), and all else that a user changes too:
// whether it is stopped, and offsets that were set. A task's position (position.go) also holds its
// problem and a heartbeat, so any node can tell from committed state whether the connector works.
//
// A position that an outside system keeps does not go back with a restore or a failover. So it carries the
// fingerprint of its last record, which the sink has verified before it writes (verify.go, ADR 76).
//
// Tasks take their time from Options.Clock and wait only through Options.Scheduler, so the simulator can
// run them. The methods of Service block, and are for real processes.
package connect
