package apitypes

import "time"

// Group is a Kafka consumer group, a Kafka share group or a Redis consumer group.
type Group struct {
	Name string `json:"name" yaml:"name"`
	// Kind is kafka, share or redis.
	Kind string `json:"kind" yaml:"kind"`
	// Stream is the key of the stream that a Redis group belongs to.
	Stream string `json:"stream,omitempty" yaml:"stream,omitempty"`
	// State is Empty, Stable or Rebalancing.
	State string `json:"state" yaml:"state"`
	// Lag is the number of waiting records. LagSeconds is how long ago the oldest of them was
	// appended.
	Lag        int64   `json:"lag" yaml:"lag"`
	LagSeconds float64 `json:"lagSeconds" yaml:"lagSeconds"`
	// LagCompacted is set if the lag of a Redis group may include records that compaction has removed.
	LagCompacted bool `json:"lagCompacted,omitempty" yaml:"lagCompacted,omitempty"`
	// Missed counts the records that were deleted before the group committed them or, in a Redis group, read them.
	Missed int64 `json:"missed" yaml:"missed"`
	// DeletedBacklog counts the records that are older than the group, and were deleted before its first commit. It has
	// missed them unless its consumers start at the end.
	DeletedBacklog int64 `json:"deletedBacklog,omitempty" yaml:"deletedBacklog,omitempty"`
	// Pending counts the records that were delivered and not acknowledged.
	Pending int64 `json:"pending" yaml:"pending"`
	// PendingSeconds is how long the oldest pending entry of a Redis group has waited for its acknowledgement.
	PendingSeconds float64 `json:"pendingSeconds,omitempty" yaml:"pendingSeconds,omitempty"`
	// DeadLetters counts the records that a share group has given up on and can redrive.
	DeadLetters int64            `json:"deadLetters" yaml:"deadLetters"`
	Members     []GroupMember    `json:"members" yaml:"members"`
	Partitions  []GroupPartition `json:"partitions" yaml:"partitions"`
	// Settings holds the settings that differ from the defaults.
	Settings map[string]string `json:"settings,omitempty" yaml:"settings,omitempty"`
	// SettingsHidden is set, and Settings omitted, if the user lacks the right describe-configs.
	SettingsHidden bool `json:"settingsHidden,omitempty" yaml:"settingsHidden,omitempty"`

	Account *Account `json:"account,omitempty" yaml:"account,omitempty" doc:"Where a share group's records went. Lists omit it."`
}

// GroupMember is a consumer of a group. Pending and LastSeen are set only in Redis groups.
type GroupMember struct {
	ID       string    `json:"id" yaml:"id"`
	Client   string    `json:"client" yaml:"client"`
	Host     string    `json:"host" yaml:"host"`
	Pending  int       `json:"pending" yaml:"pending"`
	LastSeen time.Time `json:"lastSeen,omitzero" yaml:"lastSeen,omitempty"`
}

// GroupPartition is a group's progress in one partition.
type GroupPartition struct {
	Topic     string `json:"topic" yaml:"topic"`
	Partition int32  `json:"partition" yaml:"partition"`
	// Committed is the offset at which the group continues, or -1 if it has no commit. Lag then counts
	// all retained records.
	Committed  int64   `json:"committed" yaml:"committed"`
	End        int64   `json:"end" yaml:"end"`
	Lag        int64   `json:"lag" yaml:"lag"`
	LagSeconds float64 `json:"lagSeconds" yaml:"lagSeconds"`
	Missed     int64   `json:"missed" yaml:"missed"`
	Client     string  `json:"client,omitempty" yaml:"client,omitempty"`
}

// Position is a place in each partition of a topic or stream.
type Position struct {
	// To is start, end, offset, time, id, or "" for the group's current offset.
	To string `json:"to"`
	// Offset is used if To is "offset", Time if To is "time", and ID if To is "id". ID is a
	// Redis entry id, and selects the first entry with at least that id.
	Offset int64     `json:"offset"`
	Time   time.Time `json:"time,omitzero"`
	ID     string    `json:"id"`
	// Shift is added to the offset that To selects.
	Shift int64 `json:"shift"`
}

// NewGroup creates a Redis group or, for a topic, a Kafka consumer group. It starts at the oldest
// record unless the position says otherwise.
type NewGroup struct {
	Topic string `json:"topic"`
	Position
}

// Seek moves a group. Offsets outside a partition are moved to its nearest end.
type Seek struct {
	Position
	// Topic and Partitions, if set, select some of the partitions that the group reads.
	Topic      string  `json:"topic"`
	Partitions []int32 `json:"partitions"`
	DryRun     bool    `json:"dryRun"`
}

// Move is the effect of a Seek on one partition, which holds the offsets [Start, End). From is -1
// if the group had no commit.
type Move struct {
	Topic     string `json:"topic" yaml:"topic"`
	Partition int32  `json:"partition" yaml:"partition"`
	From      int64  `json:"from" yaml:"from"`
	To        int64  `json:"to" yaml:"to"`
	Start     int64  `json:"start" yaml:"start"`
	End       int64  `json:"end" yaml:"end"`
}

// PendingEntry is an entry that a Redis group has delivered, and no consumer has acknowledged.
type PendingEntry struct {
	ID     string `json:"id" yaml:"id"`
	Offset int64  `json:"offset" yaml:"offset"`
	// Consumer and Delivered are empty once the entry is released.
	Consumer   string    `json:"consumer" yaml:"consumer"`
	Delivered  time.Time `json:"delivered,omitzero" yaml:"delivered,omitempty"`
	Deliveries int64     `json:"deliveries" yaml:"deliveries"`
}

// EntryIDs names pending entries of a Redis group.
type EntryIDs struct {
	IDs []string `json:"ids"`
}

// Claim gives pending entries of a Redis group to a consumer.
type Claim struct {
	EntryIDs
	Consumer string `json:"consumer"`
}
