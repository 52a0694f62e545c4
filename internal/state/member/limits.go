package member

import (
	"math"

	"github.com/polylog-mq/polylog/internal/record"
)

// Limits of what the state holds and of what its decoders accept.
const (
	// Replicas is the number of voters of a data shard in a cluster of at least that many nodes.
	Replicas = 3
	// maxShards bounds the data shards, as topic.MaxShards does.
	maxShards = 4096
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
	// maxReplicas bounds the nodes that a shard is placed on. With MovableReplicas it does not
	// apply to the metadata group, of which every node has a replica.
	maxReplicas = 2 * MaxVoters

	// shardsPerNode is the number of data shards per node below which the planner doubles them.
	shardsPerNode = 2
	// A disk that is fuller than relieveAbove percent gives up replicas. A move for disk space or
	// balance must leave its target below balanceBelow, so that the two rules cannot undo each
	// other. Any other move must leave it below urgentBelow.
	relieveAbove = 80
	balanceBelow = 70
	urgentBelow  = 90
	// The factors of the cost (ADR 55). A node's total count weighs totalsFactor, so that it mostly breaks
	// ties. A shard of mean load weighs as much as loadScale replicas, and one of mean size as one; a mean size
	// below leastBytes is raised to that. A command counts as commandBytes written.
	totalsFactor = 1.0 / 16
	loadScale    = 4
	leastBytes   = 1 << 30
	commandBytes = 1 << 10
	// A step that only measurements justify must gain leastGain even if they are wrong by the fraction margin.
	margin    = 0.1
	leastGain = 0.5
	// rounding is the largest difference of costs that counts as none.
	rounding = 1e-6
	// newcomerTime is how many ms the target of a move may be silent before the move is given up.
	newcomerTime = 30 * 1000
	// retireAfter is how many ms a node without replicas may be silent before it is retired.
	retireAfter = 24 * 60 * 60 * 1000

	// pageVersion begins the value of every checkpoint page.
	pageVersion = 1
)
