package transport

import "time"

const (
	// protocolVersion is the version of the hello and of all messages after it.
	protocolVersion = 1

	// maxFrame bounds a frame and, roughly, a single write.
	maxFrame = 256 << 10
	// leastSplice is the size from which a part of a message is encrypted from where it is. leastPooled is
	// the size from which a message with one entry is received into a replica.Buffer.
	leastSplice = 8 << 10
	leastPooled = 32 << 10
	// peekedBytes is how much of such a message is searched for its size.
	peekedBytes = 256
	// spareStreams is how many idle streams a queue keeps for reuse, and spareMessages the most room for
	// messages that each keeps.
	spareStreams  = 16
	spareMessages = 64
	// maxMessage bounds a message: the largest entry plus overhead.
	maxMessage = 136 << 20
	// maxPartial bounds the bytes of incomplete messages that a connection buffers.
	maxPartial = 2 * maxMessage
	// maxHello bounds Hello and its answer, maxJoin a request to join and its answer.
	maxHello = 1 << 20
	maxJoin  = 1 << 20
	// plainBuffer is the size of a read from TLS: one TLS record.
	plainBuffer = 16 << 10

	// maxUrgent bounds the votes, heartbeats and replies queued for a connection. maxQueued
	// bounds the queued bytes of entries or snapshots, but a single message may be larger.
	maxUrgent = 4096
	maxQueued = 64 << 20
	// maxWork bounds the bytes queued for the work connection. Senders have their own
	// flow-control windows, which keep the queue far smaller.
	maxWork = 512 << 20
	// beatEvery is how often a heartbeat is sent on each connection. A connection is closed
	// after silenceTime without a received byte.
	beatEvery   = 500 * time.Millisecond
	silenceTime = 5 * time.Second
	// echoEvery is the least time between two answers to a connection's heartbeats. The sender
	// needs only one per silenceTime, and each wakes both processes. It is just short of two
	// heartbeats, so that jitter does not delay an answer until the third.
	echoEvery = 900 * time.Millisecond
	// stallTime is the longest silence on a work connection after which its messages are still
	// delivered. The broker relies on this bound (shard.MaxDelay).
	stallTime = 2 * time.Second
	// lateTime is the silence on a work connection that is reported to the Worker as a stall.
	// workBeatEvery replaces beatEvery there, so that an idle connection is never silent that long.
	lateTime      = 250 * time.Millisecond
	workBeatEvery = 100 * time.Millisecond

	// dialTime bounds connecting, progressTime the write of one frame, and handshakeTime
	// how long a dialling node may take to identify itself.
	dialTime      = time.Second
	handshakeTime = 5 * time.Second
	progressTime  = 5 * time.Second
	// The redial delay starts at firstRedial and doubles after each failure, up to
	// lastRedial.
	firstRedial = 50 * time.Millisecond
	lastRedial  = 2 * time.Second
	// answerTime is how long a process has to answer a ping when another one claims to
	// be the same node.
	answerTime = time.Second
	// The same refusal is logged at most once per complainEvery, and at most maxComplaints
	// refusals are logged in that time.
	complainEvery = time.Minute
	maxComplaints = 256
	// startGrace is how long a node that was never reached may take to start before the log warns.
	startGrace = 15 * time.Second
	// probeEvery is how often a recovered node looks for outsiders, and outsiderTime how long
	// an outsider is remembered after it was last seen. maxOutsiders bounds their number.
	probeEvery   = 3 * time.Second
	outsiderTime = 10 * time.Second
	maxOutsiders = 16
	// joinTime is the timeout of one attempt to join.
	joinTime = 10 * time.Second
	// maxUnidentified bounds the connections that have not identified themselves.
	maxUnidentified = 64
)
