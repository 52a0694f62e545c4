package jobs

import "time"

// Settings of hidden partitions. They are part of the log's format, because every replica must
// create the same partition from the same command.
const (
	// TombstoneAge is how long a changelog keeps a tombstone. A copy of a changelog that has not
	// followed it for this long must be rebuilt.
	TombstoneAge = 24 * time.Hour

	// boxSegmentBytes is the segment size of inboxes and outboxes, whose size falls only by
	// whole segments.
	boxSegmentBytes = 256 << 10
	// changelogSegmentBytes and changelogSegmentAge bound the active segment of a changelog,
	// which is not compacted.
	changelogSegmentBytes = 4 << 20
	changelogSegmentAge   = time.Minute
)
