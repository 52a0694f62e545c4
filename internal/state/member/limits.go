package member

import (
	"math"

	"github.com/polylog-mq/polylog/internal/record"
)

// Limits of what the state holds and of what its decoders accept.
const (
	// maxPositions is how many nodes hold the shards' replicas, not counting replacements in
	// progress.
	maxPositions = 3
	// MaxNodes bounds the nodes of a cluster.
	MaxNodes = 1024
	// MaxNodeID is the largest id of a node: Kafka's clients keep it in 31 bits.
	MaxNodeID = record.NodeID(math.MaxInt32)
	// MaxInvitations bounds the open invitations.
	MaxInvitations = 1024
	// InvitationTime is how long an invitation is valid, in milliseconds of log time.
	InvitationTime = 60 * 60 * 1000
	// MaxAddresses bounds the addresses of a node, MaxText each of its texts and
	// MaxKeyLen a key or certificate, in bytes.
	MaxAddresses = 16
	MaxText      = 255
	MaxKeyLen    = 4096
	// MaxVoters bounds the voters of a shard.
	MaxVoters = 5
	// maxReplicas bounds the nodes that a shard is placed on, not counting gateways.
	maxReplicas = 2 * MaxVoters

	// pageVersion begins the value of every checkpoint page.
	pageVersion = 1
)
