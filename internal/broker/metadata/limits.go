package metadata

import "time"

// Limits.
const (
	// confirmDelay bounds, in ms, the delay before a shard's progress is logged.
	// Followers then see a new topic, and the next leader need not ask the shards again.
	confirmDelay = 20
	// changePatience is how long a change waits for a majority, changePause the retry
	// interval.
	changePatience = 10 * time.Second
	changePause    = 50 * time.Millisecond

	// sweptAtOnce bounds the bindings of deleted exchanges that are taken out before
	// the loop does something else: some 2 ms.
	sweptAtOnce = 1 << 10

	// deletedFor is how long a topic counts as just deleted: long enough to make it
	// anew on purpose, and shorter than producers wait for a topic that they are
	// told does not exist (sarama: 750 ms). maxDeleted is how many names are
	// remembered for that.
	deletedFor = 500 * time.Millisecond
	maxDeleted = 1024

	// A stream's segments hold streamSegment bytes (RabbitMQ's default) and at most
	// streamSpan ms; if its size or age is limited, one part in streamPieces of that,
	// so that retention, which removes whole segments, follows it closely, but at
	// least streamLeast bytes. A message has at most streamMessage bytes.
	streamSegment = 500_000_000
	streamSpan    = 7 * 86_400_000
	streamPieces  = 8
	streamLeast   = 1 << 20
	streamMessage = 17_825_792
)
