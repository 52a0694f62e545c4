package pgcdc

import (
	"encoding/binary"

	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// All records of a snapshot have the timestamp of its start. Otherwise a row would seem older than the rows of other
// tables that it refers to, and a join by time would miss them. An interrupted snapshot keeps its timestamp: the
// stream has waited meanwhile, so no record of the connector is later.

// snapshotTimeTag is the first byte of a position that begins with position.snapshotTime.
const snapshotTimeTag = 3

// appendSnapshotTime appends the part of the position that precedes position.append.
func (r *run) appendSnapshotTime(dst []byte) []byte {
	if r.at.snapshotTime == 0 {
		return dst
	}
	return codec.AppendUvarint(append(dst, snapshotTimeTag), uint64(r.at.snapshotTime))
}

// cutSnapshotTime returns position.snapshotTime, and the rest of a position.
func cutSnapshotTime(b []byte) (millis int64, rest []byte) {
	if len(b) > 0 && b[0] == snapshotTimeTag {
		if millis, n := binary.Uvarint(b[1:]); n > 0 && 1+n < len(b) {
			return int64(millis), b[1+n:]
		}
	}
	return 0, b
}
