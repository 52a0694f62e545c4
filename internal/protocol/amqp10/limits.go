package amqp10

import (
	"math"
	"time"
)

const (
	// maxFrame is the largest frame, and handshakeFrame the largest before open, in bytes.
	maxFrame       = 131_072
	handshakeFrame = 8192
	// maxSessions and maxLinks bound the sessions and links of a connection.
	maxSessions = 2048
	maxLinks    = 16_384
	// maxLinkName is the longest name of a link, in bytes.
	maxLinkName = 1024
	// idleTimeout is how long a client may be silent. Half of it is announced (§2.4.5).
	idleTimeout = time.Minute
	// minHeartbeat is the shortest interval at which empty frames are sent.
	minHeartbeat = 20 * time.Millisecond

	// sessionWindow is the incoming window of every session, in frames. Link credit and the memory
	// budget limit publishers, so it never closes.
	sessionWindow = math.MaxInt32
	// publisherCredit is how many messages of a link may await their outcome.
	publisherCredit = 8192
	// maxRequests is how many management requests of a link may await their response.
	maxRequests = 8
	// maxRequest is the largest management request, in bytes.
	maxRequest = 128 << 10
	// keptSections is the size of sections, in bytes, above which their conversion buffers are not reused.
	keptSections = 16 << 10
	// maxDescription is the longest description of an error, in bytes. It fits the smallest frame.
	maxDescription = 400
)
