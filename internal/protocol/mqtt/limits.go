package mqtt

import (
	"time"
)

const (
	// maxConnect is the largest packet before the login, in bytes.
	maxConnect = 128 << 10
	// maxClientID is the longest client id, in bytes, whose queues' names have at most 255.
	maxClientID = 233
	// maxTopic is the longest topic or filter, in bytes: that of a routing key.
	maxTopic = 255
	// maxAliases is how many topic aliases a client may define.
	maxAliases = 16
	// maxSubscriptions bounds the subscriptions of a session, and maxShared the shared ones among them.
	maxSubscriptions = 10_000
	maxShared        = 256
	// maxQoS0Backlog is how many messages wait for a QoS 0 subscriber before the oldest are dropped. A queue
	// applies that limit before it delivers, so it must be far above the size of a burst.
	maxQoS0Backlog = 100_000
	// sharedGrace is how long a shared subscription outlives the session of a member that was cut off, which lets
	// the members of a failed node return.
	sharedGrace = 10 * time.Second
	// maxJoinTries is how often a new member creates a shared queue that others delete at the same time.
	maxJoinTries = 5
	// maxStaged is how many retained messages and packets of QoS 2 share a write.
	maxStaged = 1024
	// debtsPerAnswer is how many filters a session's stored state may list for each SUBACK that waits for its write.
	debtsPerAnswer = 32
	// maxReasonString is the longest reason string, and maxKeptBuffer the largest buffer that a connection
	// keeps between messages, in bytes.
	maxReasonString = 1 << 10
	maxKeptBuffer   = 2 << 10
)
