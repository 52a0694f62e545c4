// Package broker is the one API that every protocol calls. It assembles a node from the
// following packages, each of which imports only the rows below it:
//
//	broker                              the API for protocols
//	mqttstore                           MQTT sessions, wills and retained messages
//	coordinator · queues · metadata     groups and transactions · queues · topics, exchanges, users
//	redisgroups · items · sharegroups   Redis consumer groups · values by name · Kafka share groups
//	pubsub                              Redis channels
//	shard · deadletter                  partitions and the loop that applies entries · dead-letter headers
//
// A Broker has one field for each API of the middle rows. Its own methods are the
// operations that need more than one of them.
//
// # Callbacks
//
// Nothing here blocks on a commit: an operation takes a done function and returns. Unless
// stated otherwise done runs exactly once, on the loop of the shard that answered, or before
// the call returns when the operation was refused at once. It must be short and must not block:
// hand the answer to the connection's own goroutine.
//
// # Clients
//
// An operation that changes state through another node takes the request's shard.Client as its
// first argument. If the operation is held up and that client disconnects, the operation is
// dropped, so that it cannot undo the client's later requests (ADR 25).
//
// # What an answer means
//
// A nil error means committed: synced to this node's disk and to those of a majority of the
// shard's members. Errors are the sentinels of errors.go; a protocol maps them in one table.
// Only ErrUnknownFate leaves open whether the operation took effect.
package broker
