// Package mirror copies another cluster's topics with the same offsets (ADR 58). A mirror is a job
// with one controller and one copier for each data shard.
//
// A copier fetches the partitions of its shard and appends their batches unchanged. The end of a
// partition is its position, so the copier commits nothing but its last error. It fetches again while
// the previous response is being written.
//
// The controller works in rounds:
//
//	groups' offsets ─► topics ─► their ends ─► verify ─► delete, create and grow topics ─► pause
//	      │                          │
//	      └── applied once the last stable offsets here have reached these ends
//
// So no input counts as processed here while its output is missing. That includes the output that the
// source has written to a topic after it was opened here. Between rounds the controller
// watches the local ends, measures the lag, opens the promoted topics, and commits a report, from
// which any node builds the Status.
//
// Nothing that a round has read is applied unless the source has then shown that it was not restored from
// a backup (verify.go). For that reason only the controller removes records and topics.
//
// Each step of a switch is in the metadata log: the job's Spec.Switch, and each topic's phase and
// Note. A new controller continues from those.
//
// The tasks start no goroutine and read no clock of their own, so the simulator can run them. Only
// the copying of schemas and the comparisons of verify.go and preview.go block.
package mirror
