package group

import "errors"

// Errors of commands and queries, each with its Kafka error code in capitals.
var (
	// ErrUnknownMember: UNKNOWN_MEMBER_ID. The group or the member does not
	// exist (any more): join again without an id.
	ErrUnknownMember = errors.New("unknown member")
	// ErrMemberIDRequired: MEMBER_ID_REQUIRED (KIP-394). Join again with the id
	// in the reply.
	ErrMemberIDRequired = errors.New("join again with the member id given")
	// ErrFencedInstance: FENCED_INSTANCE_ID. Another process has taken over
	// this static member.
	ErrFencedInstance = errors.New("another member has taken over the instance id")
	// ErrIllegalGeneration: ILLEGAL_GENERATION.
	ErrIllegalGeneration = errors.New("not the group's generation")
	// ErrRebalanceInProgress: REBALANCE_IN_PROGRESS. Join again.
	ErrRebalanceInProgress = errors.New("the group is rebalancing")
	// ErrInconsistentProtocol: INCONSISTENT_GROUP_PROTOCOL. The member has no assignment
	// protocol in common with the other members, or has a different protocol type.
	ErrInconsistentProtocol = errors.New("no assignment protocol in common with the group")
	// ErrGroupFull: GROUP_MAX_SIZE_REACHED.
	ErrGroupFull = errors.New("the group has as many members as it may")
	// ErrUnknownGroup: GROUP_ID_NOT_FOUND.
	ErrUnknownGroup = errors.New("no such group")
	// ErrNotEmpty: NON_EMPTY_GROUP.
	ErrNotEmpty = errors.New("the group has members")
	// ErrHeld: COORDINATOR_LOAD_IN_PROGRESS. See Hold.
	ErrHeld = errors.New("the group's offsets are being changed; try again")
	// ErrHoldLost: REQUEST_TIMED_OUT. See Release.
	ErrHoldLost = errors.New("the change of the group's offsets took too long, and the group has been used since")
	// ErrSubscribed: GROUP_SUBSCRIBED_TO_TOPIC.
	ErrSubscribed = errors.New("the group is subscribed to the topic")
	// ErrNotEnlisted: INVALID_TXN_STATE. The producer has no transaction under
	// way that the group is part of.
	ErrNotEnlisted = errors.New("the group is not part of a transaction of the producer")
	// ErrProducerEpoch: INVALID_PRODUCER_EPOCH. A newer epoch is known.
	ErrProducerEpoch = errors.New("the producer's epoch is fenced")
	// ErrStillOpen: CONCURRENT_TRANSACTIONS. The group has not yet received the decision on the
	// producer's previous transaction.
	ErrStillOpen = errors.New("the producer's last transaction is not decided yet")
	// ErrTooManyGroups: a limit of the shard was met; Kafka has no limit and no
	// code for it (COORDINATOR_NOT_AVAILABLE comes nearest).
	ErrTooManyGroups = errors.New("too many groups")
	// ErrTooLarge: a limit of limits.go was met. INVALID_REQUEST.
	ErrTooLarge = errors.New("too large")

	// ErrWrongType: GROUP_ID_NOT_FOUND. A group of another type has the id.
	ErrWrongType = errors.New("the group is of another type")
	// ErrFencedEpoch: FENCED_MEMBER_EPOCH. Give up all partitions and join again.
	ErrFencedEpoch = errors.New("the member's epoch is fenced")
	// ErrStaleEpoch: STALE_MEMBER_EPOCH. Try again with the epoch of the next heartbeat.
	ErrStaleEpoch = errors.New("not the member's epoch")
	// ErrUnreleasedInstance: UNRELEASED_INSTANCE_ID.
	ErrUnreleasedInstance = errors.New("a member that has not left has the instance id")
	// ErrOvertaken: COORDINATOR_NOT_AVAILABLE. The classic group started to read a topic that
	// is not in Heartbeat.Known, so it cannot be converted yet. Try again.
	ErrOvertaken = errors.New("the group changed while it was being converted")
	// ErrUnknownAssignor: UNSUPPORTED_ASSIGNOR.
	ErrUnknownAssignor = errors.New("no such assignor")
	// ErrInvalidPattern: INVALID_REGULAR_EXPRESSION.
	ErrInvalidPattern = errors.New("invalid pattern")
	// ErrInvalidHeartbeat: INVALID_REQUEST.
	ErrInvalidHeartbeat = errors.New("invalid heartbeat")

	// ErrInvalidGroup: INVALID_GROUP_ID.
	ErrInvalidGroup = errors.New("a group needs a name")
	// ErrInvalidSession: INVALID_SESSION_TIMEOUT.
	ErrInvalidSession = errors.New("session timeout out of range")
)
