package listen

import "time"

const (
	// engineFiles are for all that is no connection of a client: the log, its
	// segments and checkpoints keep up to 260 open, listeners and links to other
	// servers some more.
	engineFiles = 400
	// maxClients is how many connections of clients there are at most.
	maxClients = 100_000
	// idleBytes is what a connection takes that does nothing.
	idleBytes = 25 << 10
	// unknownClients is how many there may be where nobody says how many files the
	// process may have open.
	unknownClients = 10_000
	// maxHTTP is how many connections of HTTP there are at most.
	maxHTTP = 10_000
	// acceptPause is how long nothing is accepted after the sockets have run out.
	acceptPause = 100 * time.Millisecond
	// handshakeTime is how long a client may take for the TLS handshake.
	handshakeTime = 10 * time.Second
	// maxPEM bounds a file of certificates or keys, in bytes.
	maxPEM = 4 << 20

	// pollBuffer is how much a Poller reads from a socket at a time, in bytes;
	// one buffer serves all connections of one of its goroutines.
	pollBuffer = 128 << 10
	// maxTold is of how many sockets the kernel tells at a time.
	maxTold = 128
	// manyLone is after how many times in a row that there was one socket to read
	// it counts as alone.
	manyLone = 32

	// ownReads is for how many reads a connection's own goroutine goes on before it
	// lends the socket to the poller again.
	ownReads = 16
	// mostHelped is how large a request may be, in bytes, for its reader to step the
	// broker's loop: what is larger is better written while more is read.
	mostHelped = 32 << 10
)
