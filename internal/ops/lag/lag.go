// Package lag computes how far a group is behind in a partition, and how many records it has missed. The
// command line, the console, the API, the metrics and the health checks all take these numbers from here.
//
//	     committed    log start             end
//	---------|............|==================|
//	            missed            lag
//
// Both numbers count offsets, so they include transaction markers and compacted records.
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
	// Subscribed is set if the group has committed in some partition of the topic, and KeepsTopics holds.
	Subscribed bool
	// Start is the log start offset, and End the next offset to be written.
	Start, End int64
	// Counted is the number of missed records that the server has stored. They lie below the offset CountedTo.
	Counted, CountedTo int64
	// Tracked is set if the server has stored those two numbers. Without a commit, CountedTo is then the log
	// start offset at which the group came to the topic, and later deletions are missed records.
	Tracked bool
}

// KeepsTopics reports whether a group answers for whole topics, even for partitions that no member owns at
// the moment. That is so if consumers have subscribed through it, and they have left or are rebalancing. A
// group that only tools or self-assigned clients have used has no protocol type. The arguments are as in
// Kafka's DescribeGroups.
func KeepsTopics(protocolType, state string) bool {
	return protocolType == "consumer" && state != "Stable"
}

// Progress is how far a group has come in a partition.
type Progress struct {
	// Next is the offset of the oldest record that waits for the group.
	Next int64
	// Lag is the number of waiting records. Without a commit, all retained records count.
	Lag int64
	// Missed is the number of records that were deleted before the group committed them.
	Missed int64
	// BelowStart is set while the committed offset, or the tracked one, is below the log start offset.
	BelowStart bool
}

// Read reports whether the partition belongs to the group's lag: the group has committed in it, a
// member owns it, or the next member will. It does not use Start and End.
func (p Partition) Read() bool {
	return p.Committed >= 0 || (p.Assigned || p.Subscribed) && !fault.On(fault.UncommittedPartitionHidden)
}

// Progress computes the group's progress.
func (p Partition) Progress() Progress {
	next, from := max(p.Committed, p.Start), p.Committed
	if from < 0 && p.Tracked {
		from = p.CountedTo
	}
	at := Progress{Next: next, Lag: max(p.End-next, 0), Missed: p.Counted, BelowStart: from >= 0 && from < p.Start}
	if at.BelowStart {
		at.Missed += max(p.Start-max(from, p.CountedTo), 0)
	}
	return at
}
