package exec

import (
	"errors"
	"math"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/format"
)

// backlog knows the timestamps of records that a chained source has yet to read. The writers' time holds only
// at the partition's end, so without it all windows of a backfill would stay open until then.
type backlog struct {
	c *taskContext
	// ranges covers the unread records below scanned. Both of its fields ascend.
	ranges  []timeRange
	scanned record.Offset
	// highest is the highest timestamp that was scanned.
	highest int64

	// input is nil between scans. A scan ends at until, and has read the given number of batches.
	input   Input
	until   record.Offset
	batches int
	// decoder is nil unless a scan takes timestamps from a column.
	decoder *recordDecoder
}

// timeRange says that no scanned record from the end of the range before it on has a timestamp below lowest.
type timeRange struct {
	end    record.Offset
	lowest int64
}

// lowestFrom returns a lower bound of the timestamps from an offset up to b.scanned. Offsets must not decrease.
func (b *backlog) lowestFrom(next record.Offset) int64 {
	for ; len(b.ranges) > 0; b.ranges = b.ranges[1:] {
		if b.ranges[0].end > next {
			return b.ranges[0].lowest
		}
	}
	b.ranges = nil
	return math.MaxInt64
}

// step scans one batch if the task is far behind, and reports whether that was the step's work. goalEnd is
// the offset at which the task's time can next rise.
func (b *backlog) step(source Input, goalEnd record.Offset) (worked bool, err error) {
	next, upstream := source.Next(), b.c.config.Upstream
	if b.input == nil {
		from := max(next, b.scanned)
		if b.c.stage.Source.Table || goalEnd <= from || goalEnd-next < largeBacklog {
			return false, nil
		}
		if b.input, err = upstream.Scan(from); err != nil {
			return false, err
		}
		b.until = goalEnd
	}
	records, err := b.input.Peek(b.c.config.BatchRows)
	if err != nil {
		return false, err
	}
	lowest := b.note(records)
	b.input.Advance(len(records))
	b.add(timeRange{end: b.input.Next(), lowest: lowest}, (b.until-next)/backlogRanges)
	if len(records) == 0 || b.scanned >= b.until {
		upstream.EndScan()
		b.input, b.decoder = nil, nil
	}
	b.batches++
	return b.input != nil && b.batches%scansPerRead != 0, nil
}

// add appends a range, or extends the last one if that has fewer offsets than width.
func (b *backlog) add(r timeRange, width record.Offset) {
	n := len(b.ranges)
	for n > 0 && b.ranges[n-1].lowest >= r.lowest {
		n--
	}
	if n > 1 && r.end-b.ranges[n-2].end < width {
		n, r.lowest = n-1, b.ranges[n-1].lowest
	}
	b.ranges, b.scanned = append(b.ranges[:n], r), r.end
}

// note raises b.highest, and returns the lowest timestamp of some records.
func (b *backlog) note(records []record.Record) (lowest int64) {
	lowest = math.MaxInt64
	for i := range records {
		time := records[i].Timestamp
		if b.c.stage.Source.Timestamp != nil {
			time = b.decodeTime(&records[i])
		}
		if time >= 0 {
			lowest, b.highest = min(lowest, time), max(b.highest, time)
		}
	}
	return lowest
}

// decodeTime returns the timestamp in a record's column: noTime if the record is bad, and 0 if that is not known yet.
func (b *backlog) decodeTime(r *record.Record) int64 {
	if b.decoder == nil {
		decoder, err := newRecordDecoder(b.c.stage, b.c.config.ID.Index, b.c.config.Schemas)
		if err != nil { // the source meets the error too
			return 0
		}
		b.decoder = decoder
	}
	rows := b.decoder.begin(1)
	switch written, bad := b.decoder.decode(r, 0); {
	case written:
		return rows.time[0]
	case errors.Is(bad.Err, format.ErrNotYet), errors.Is(bad.Err, format.ErrUnknownSchema):
		return 0
	}
	return noTime
}
