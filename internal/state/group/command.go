package group

import (
	"math"

	"github.com/polylog-mq/polylog/internal/record"
)

// Command is one of the commands below.
type Command interface {
	// AppendTo appends the command's encoding, which Decode reads.
	AppendTo(dst []byte) []byte
}

// Join adds a member to a group, or rejoins it during a rebalance. The answer is a JoinReply.
type Join struct {
	Group string
	// Member is the member id. If New is set, the client had no id, and the proposer generated
	// this one; it must never have been used before.
	Member string
	New    bool
	// Instance is the static member's instance id (KIP-345), "" for a dynamic
	// member.
	Instance string
	// RequireID makes a new dynamic member join again with its id (KIP-394,
	// JoinGroup v4 and later).
	RequireID bool
	// CanSkip says that the client understands JoinReply.SkipAssignment
	// (KIP-814, JoinGroup v9 and later).
	CanSkip              bool
	ClientID, ClientHost string
	// SessionTimeout and RebalanceTimeout are in milliseconds.
	SessionTimeout, RebalanceTimeout int32
	ProtocolType                     string
	// Protocols are the assignment protocols that the member supports, in order of preference.
	Protocols []Protocol
	// Partitions is the total partition count of the member's subscribed topics, or 0 if
	// unknown. The first rebalance of an empty group stops waiting for more members once it has
	// one member per partition.
	Partitions int32
}

// Protocol is an assignment protocol with the member's subscription for it.
type Protocol struct {
	Name     string
	Metadata []byte
}

// Sync requests the member's assignment. The group leader's Sync also carries the assignments
// of all members. The answer is a SyncReply.
type Sync struct {
	Group, Member, Instance string
	Generation              int32
	// ProtocolType and Protocol, unless they are "", must match the group's (SyncGroup v5).
	ProtocolType, Protocol string
	Assignments            []Assignment
}

// Assignment is what the leader gave to a member.
type Assignment struct {
	Member string
	Data   []byte
}

// Leave takes members out of a group. Reply.Each has one error per member.
type Leave struct {
	Group   string
	Members []Leaver
}

// Leaver identifies a member by member id, instance id or both. An instance id alone removes
// the member that currently holds it (removal by an administrator).
type Leaver struct{ Member, Instance string }

// Expire removes a member whose session has timed out, unless its Session.Seen has changed
// since.
type Expire struct {
	Group, Member string
	Seen          uint64
	// Overdue means that the rebalance timeout expired, not the session; see
	// Session.RebalanceTimeout.
	Overdue bool
}

// Commit stores offsets.
type Commit struct {
	Group, Member, Instance string
	// Generation is the group's generation or, in a Consumer group, the member's epoch. It is
	// negative for a commit by a client that is not a member, which only an empty group
	// accepts.
	Generation int32
	// Retention is how long to keep the offsets, in ms, or negative to use Settings.Retention.
	// Only OffsetCommit before v5 can set it.
	Retention int64
	Topics    []CommitTopic
}

// CommitTopic is one topic's part of a Commit. Name is used only to compare with subscriptions,
// which list topics by name.
type CommitTopic struct {
	Topic      record.TopicID
	Name       string
	Partitions []CommitPartition
}

// CommitPartition is one committed offset.
type CommitPartition struct {
	Partition int32
	Offset    record.Offset
	// Epoch is the leader epoch of the last record consumed, -1 if unknown.
	Epoch    record.Epoch
	Metadata string
}

// Delete deletes an empty group with its offsets.
type Delete struct{ Group string }

// DeleteOffsets deletes committed offsets of topics that the group is not
// subscribed to. Reply.Each has one error per topic.
type DeleteOffsets struct {
	Group  string
	Topics []DeleteTopic
}

// DeleteTopic is one topic's part of a DeleteOffsets. Name is used only to compare with
// subscriptions, which list topics by name.
type DeleteTopic struct {
	Topic      record.TopicID
	Name       string
	Partitions []int32
}

// Forget drops the offsets of deleted topics from all groups of the shard.
type Forget struct{ Topics []record.TopicID }

// Configure replaces the settings of the shard's groups.
type Configure struct{ Settings }

// Settings govern all groups of a shard.
type Settings struct {
	// InitialDelay is how long an empty group waits for more members after the
	// first, in ms (group.initial.rebalance.delay.ms).
	InitialDelay int32
	// MaxSize is the most members that a group may have (group.max.size).
	MaxSize int32
	// Retention is how long offsets are kept once the group is empty, in ms
	// (offsets.retention.minutes).
	Retention int64
}

// DefaultSettings are in force until the first Configure.
func DefaultSettings() Settings {
	return Settings{InitialDelay: 0, MaxSize: math.MaxInt32, Retention: 7 * 24 * 60 * 60 * 1000}
}
