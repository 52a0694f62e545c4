// Package guard keeps messages from a reader that has lost its right during a read.
//
// A request is authorized when it arrives, but a read can wait for records, for memory, for the
// disk or for another node. A reader therefore has a Guard, which is checked at one point:
//
//	find the messages  ->  Check  ->  take them, if the read does  ->  send them
//
// The check follows the read, so a message that was written after a right was withdrawn is never
// sent. It precedes the taking, so a refused reader leaves the messages to the other consumers,
// even if its deliveries need no acknowledgement.
//
// Queues and Redis groups take a Guard with the request, and check it themselves. A protocol that
// reads a log checks its Guard once the end of the range that it reads is fixed.
package guard

import "sync/atomic"

// Rights tells when a decision on access is out of date.
type Rights interface {
	// AccessVersion returns a number that changes whenever a decision may be different. It must not block.
	AccessVersion() uint64
}

// Guard remembers that a reader is authorized, for as long as the rights stay the same. Its methods
// may be called from any goroutine from which its authorize function may be called.
type Guard struct {
	rights    Rights
	authorize func() error
	// allowedAt is 1 + the AccessVersion at which the reader was last allowed, or 0.
	allowedAt atomic.Uint64
}

// New returns a Guard whose first Check calls authorize. That function returns the reader's refusal
// in its protocol's terms, or nil. It must not block if the Guard is passed to a queue, because it
// then runs on a shard's loop.
func New(rights Rights, authorize func() error) *Guard {
	return &Guard{rights: rights, authorize: authorize}
}

// Begin spares the next Check an authorization, unless the rights change. The caller must authorize
// the request itself after Begin, and read nothing if the request is refused.
func (g *Guard) Begin() { g.allowedAt.Store(g.rights.AccessVersion() + 1) }

// Forget makes the next Check authorize the reader, because it now reads something else.
func (g *Guard) Forget() { g.allowedAt.Store(0) }

// Check returns the reader's refusal, or nil. It costs two atomic loads while the rights are
// unchanged. A refusal is not remembered. A nil Guard, as the broker's own readers have, allows
// everything.
func (g *Guard) Check() error {
	if g == nil {
		return nil
	}
	version := g.rights.AccessVersion() + 1 // read first, so that a change during authorize is seen by the next Check
	if g.allowedAt.Load() == version {
		return nil
	}
	if err := g.authorize(); err != nil {
		return err
	}
	g.allowedAt.Store(version)
	return nil
}
