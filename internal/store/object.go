package store

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/record"
)

// Object describes an object in the bucket, which holds one range of offsets of one partition.
type Object struct {
	Key       string
	Partition record.PartitionID
	// First and Last are the first and last offset that the object covers.
	First, Last record.Offset
	// MaxTime is the largest timestamp of its batches, in milliseconds since the Unix epoch.
	MaxTime int64
	// LastID is the entry id of its last record.
	LastID record.EntryID
	Size   uint32 // in bytes
}

// ErrNothingToExport reports that no whole batch lies in the range that Export was given.
var ErrNothingToExport = errors.New("no records to export")

// Export encodes the batches in [from, limit) of a partition as an object, up to about maxBytes
// but at least one. The object covers every offset from o.First to o.Last: o.First is from, or
// less if the first batch starts below from. The caller sets o.Key. Export reads the disk.
// Errors: ErrNothingToExport and those of Read.
func (s *Store) Export(p record.PartitionID, from, limit record.Offset, maxBytes int) (data []byte, o Object, err error) {
	return nil, Object{}, ErrNothingToExport
}
