package sqs

// Limits, as Amazon has them.
const (
	maxNameLen = 80
	// maxMessage is the size of a message and of a batch in bytes: the body, and names,
	// types and values of the attributes.
	maxMessage = 1 << 20
	maxBatch   = 10
	maxEntryID = 80
	// maxAttributes bounds the attributes of a message.
	maxAttributes = 10

	maxVisibility = 43_200 // s, total since the message was received
	maxWait       = 20     // s
	maxDelay      = 900    // s
	maxInFlight   = 120_000

	maxListed = 1000
	maxTags   = 50
	maxTagKey = 128
	maxTagLen = 256

	maxPermitted = 7 // actions in one AddPermission
	// maxMoves is how many moves of a queue are listed at most.
	maxMoves    = 10
	maxMoveRate = 500 // messages per second

	// pause is the cooldown, in s, after purging a queue or before reusing a deleted queue's
	// name.
	pause = 60
	// maxPaused bounds the cooldowns that are remembered.
	maxPaused = 10_000
)
