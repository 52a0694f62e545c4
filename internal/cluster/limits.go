package cluster

import "time"

const (
	// protocolVersion is that of Hello and of all that follows it.
	protocolVersion = 1

	// maxFrame bounds a frame, and about what one write takes.
	maxFrame = 256 << 10
	// maxMessage bounds a message: the largest entry, and what is around it.
	maxMessage = 136 << 20
	// maxPartial bounds what a connection holds of messages that have not wholly
	// arrived.
	maxPartial = 2 * maxMessage
	// maxHello bounds Hello and its answer, maxJoin a request to join and its answer.
	maxHello = 1 << 20
	maxJoin  = 1 << 20
	// spareBuffer is how much memory a connection keeps when nothing waits.
	spareBuffer = 16 << 10

	// maxUrgent bounds the votes, heartbeats and answers that wait for a connection;
	// maxQueued the bytes of everything else, or there is one larger message.
	maxUrgent = 4096
	maxQueued = 64 << 20
	// maxWork bounds the bytes that wait for the work connection. Its users have windows of
	// their own, which keep them far below.
	maxWork = 512 << 20
	// beatEvery is how often each connection is probed; it ends after silenceTime without a byte.
	beatEvery   = time.Second
	silenceTime = 5 * time.Second

	// dialTime bounds the making of a connection, progressTime how long one may take a
	// frame, handshakeTime how long who dials may take to say who it is.
	dialTime      = time.Second
	handshakeTime = 5 * time.Second
	progressTime  = 5 * time.Second
	// After a failure it is tried again after firstRedial, then after twice as long, up
	// to lastRedial.
	firstRedial = 50 * time.Millisecond
	lastRedial  = 2 * time.Second
	// answerTime is how long a process may take to show that it lives, when another one
	// says that it is the same node.
	answerTime = time.Second
	// complainEvery is how often the same refusal is logged, maxComplaints how many
	// there are in that time.
	complainEvery = time.Minute
	maxComplaints = 256
	// joinTime bounds one try to join.
	joinTime = 10 * time.Second
	// maxStrangers bounds the connections that have not said who they are.
	maxStrangers = 64
)
