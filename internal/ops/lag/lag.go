// Package lag computes how far a group is behind in a partition, and how many records it has missed. The
// command line, the console, the API, the metrics and the health checks all take these numbers from here.
//
//	     committed    log start             end
//	---------|............|==================|
//	            missed            lag
//
// Both numbers count offsets, so they include transaction markers and compacted records. Markers and aborted
// records after the last removed record are not missed.
package lag

import "github.com/polylog-mq/polylog/internal/lib/fault"

// NoCommit is Partition.Committed if the group has committed no offset.
const NoCommit = -1

// Partition holds the facts about a group in one partition.
type Partition struct {
	// Committed is the group's committed offset. A negative value means that it has none.
	Committed int64
	// Assigned is set if a member of the group owns the partition.
	Assigned bool
	// Number is the partition's number, and Topic has the facts about its topic.
	Number int32
	Topic  Topic
	// Start is the log start offset, and End the next offset to be written.
	Start, End int64
	// Gaps is the number of offsets right below Start that held no committed record. It matters only if
	// Progress.BelowStart is set without it.
	Gaps int64
	// Counted is the number of missed records that the server has stored. They lie below the offset CountedTo.
	Counted, CountedTo int64
	// Tracked is set if the server has stored those two numbers. Without a commit, CountedTo is then the offset
	// from which deletions are missed records.
	Tracked bool
	// Backlog is the number of offsets right below CountedTo that a group without any commit found when it came.
	// DeletedBacklog is the part of it that the server has stored as deleted, at the group's first commit.
	Backlog, DeletedBacklog int64
}

// Topic holds the facts about a group in one topic.
type Topic struct {
	// Kept is set if the group answers for whole topics, even for partitions that no member owns at the moment.
	// That is so if consumers have subscribed through it, and they have left or are rebalancing.
	Kept bool
	// SelfAssigned is set if only tools, or clients that assign their own partitions, have used the group. It is
	// Tracked once it has committed in all partitions.
	SelfAssigned bool
	// Committed is set if the group has committed in some partition.
	Committed bool
	// Tracked is set if the server has seen consumers come to the topic. It then had the given number of
	// Partitions. Left is set if they have since moved to other topics.
	Tracked, Left bool
	Partitions    int32
}

// SetGroup sets Kept and SelfAssigned. The arguments are as in Kafka's DescribeGroups.
func (t *Topic) SetGroup(protocolType, state string) {
	t.Kept, t.SelfAssigned = protocolType == "consumer" && state != "Stable", protocolType == ""
}

// Progress is how far a group has come in a partition.
type Progress struct {
	// Next is the offset of the oldest record that waits for the group.
	Next int64
	// Lag is the number of waiting records. Without a commit, all retained records count.
	Lag int64
	// Missed is the number of records that were deleted before the group committed them.
	Missed int64
	// BelowStart is set while the committed offset, or the tracked one, is below a removed record.
	BelowStart bool
	// DeletedBacklog is how much of Partition.Backlog has been deleted. Consumers that are stuck at their first
	// record have missed those records, and consumers that start at the end have not. The server cannot tell
	// which, so they are no part of Missed.
	DeletedBacklog int64
}

// Read reports whether the partition belongs to the group's lag: the group has committed in it, a
// member owns it, the next member will, or it is Unassigned. It does not use Start and End.
func (p Partition) Read() bool {
	awaited := p.Topic.Kept && (p.Topic.Committed || p.Topic.Tracked) && !p.Topic.Left
	return p.Committed >= 0 || (p.Assigned || awaited || p.Unassigned()) && !fault.On(fault.UncommittedPartitionHidden)
}

// Unassigned reports whether a group that assigns its own partitions has read the whole topic, and has not committed
// in this partition, which was added since.
func (p Partition) Unassigned() bool { return p.Topic.SelfAssigned && p.Committed < 0 && p.added() }

func (p Partition) added() bool { return p.Topic.Tracked && p.Number >= p.Topic.Partitions }

// Progress computes the group's progress.
func (p Partition) Progress() Progress {
	next, from, removedEnd := max(p.Committed, p.Start), p.Committed, p.Start-p.Gaps
	if from < 0 && (p.Tracked || p.added()) {
		from = p.CountedTo
	}
	at := Progress{Next: next, Lag: max(p.End-next, 0), Missed: p.Counted}
	at.DeletedBacklog = p.DeletedBacklog + min(max(removedEnd-(p.CountedTo-p.Backlog), 0), p.Backlog)
	at.BelowStart = from >= 0 && from < removedEnd && (!p.Topic.Left || p.Assigned)
	if at.BelowStart {
		at.Missed += max(removedEnd-max(from, p.CountedTo), 0)
	}
	return at
}
