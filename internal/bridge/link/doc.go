// Package link carries messages from one AMQP server to another: what shovels and
// federation have in common.
//
// A session is two connections with one channel each. One goroutine publishes the
// source's deliveries; another turns the destination's confirms into acknowledgements
// (session.go). Both are pipelined. The channels count from 1 and every delivery is
// published, so delivery tag and publish sequence number are equal and confirms need no
// mapping.
//
// A Runner restarts failed sessions (runner.go), and a Fleet keeps one Runner per
// configured link (fleet.go).
package link
