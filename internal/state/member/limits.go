package member

import (
	"math"

	"github.com/polylog-mq/polylog/internal/record"
)

// Limits of what the state holds and of what its decoders accept.
const (
	// maxPositions is how many nodes keep the shards, not counting those that replace one.
	maxPositions = 3
	// MaxNodes bounds those that are no longer retired.
	MaxNodes = 1024
	// MaxNodeID is the largest id of a node: Kafka's clients keep it in 31 bits.
	MaxNodeID = record.NodeID(math.MaxInt32)
	// MaxInvitations bounds those that are open.
	MaxInvitations = 1024
	// InvitationTime is how long one is good for, in milliseconds of log time.
	InvitationTime = 60 * 60 * 1000
	// MaxAddresses bounds the addresses of a node, MaxText each of its texts and
	// MaxKeyLen a key or certificate, in bytes.
	MaxAddresses = 16
	MaxText      = 255
	MaxKeyLen    = 4096
	// MaxVoters bounds those of a shard.
	MaxVoters = 5
	// maxReplicas bounds the nodes that a shard is placed on.
	maxReplicas = 2 * MaxVoters

	// pageVersion begins the value of every checkpoint page.
	pageVersion = 1
)
