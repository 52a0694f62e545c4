package pubsub

import "time"

const (
	// maxChannel and maxPattern bound names, in bytes.
	maxChannel = 1 << 10
	maxPattern = 256
	// maxInner bounds a pattern's characters between two stars, so that a match takes at most one
	// step for each byte of the channel's name.
	maxInner = 64
	// maxSubscriptions bounds one subscriber's subscriptions, and maxOwnPatterns the patterns among
	// them. maxPatterns bounds the different patterns of one node, since each message is matched
	// against all of them. One user gets only a share of maxPatterns and maxTableBytes: see share.
	maxSubscriptions = 1 << 16
	maxOwnPatterns   = 1 << 10
	maxPatterns      = 1 << 12
	// A node's subscriptions, each counted as its name and subscriptionOverhead bytes, and its
	// compiled patterns take at most maxTableBytes, and at most the memory budget divided by
	// tableDivisor.
	maxTableBytes        = 64 << 20
	tableDivisor         = 4
	subscriptionOverhead = 256

	// maxBacklog bounds the bytes of messages that wait for one peer, as does the memory budget
	// divided by backlogDivisor.
	maxBacklog     = 32 << 20
	backlogDivisor = 4
	// batchBytes is the size from which a batch takes no further message.
	batchBytes = 128 << 10
	// No batch is sent while windowBatches batches, or windowBytes bytes, are unacknowledged.
	windowBatches = 8
	windowBytes   = 2 << 20
	// maxChanged is how many changed counts may wait for a peer, beyond the size of the table, before
	// the whole table is sent instead.
	maxChanged = 1 << 10
	// maxLost bounds the channels whose lost messages are reported to a peer by name.
	maxLost = 1 << 10

	// probeInterval is how often a peer that owes an acknowledgement is asked again.
	probeInterval = 250 * time.Millisecond
	// syncTimeout bounds Sync and Confirm. The transport gives a silent peer up much sooner.
	syncTimeout = 10 * time.Second
	// leaveTimeout bounds Leave, so that a frozen peer leaves a stopping node time for its last checkpoint.
	leaveTimeout = 300 * time.Millisecond
	// absenceTimeout is how long a disconnected node has to reconnect and report its losses, before its mark is read.
	absenceTimeout = 10 * time.Second
)
