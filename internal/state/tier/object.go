package tier

import (
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// Object is an object in the bucket that holds the records [First, Last] of one partition.
type Object struct {
	// Timeline is the cluster's timeline at the upload. Name is random, and no name ever gets
	// other content.
	Timeline, Name uint64
	Partition      record.PartitionID
	First, Last    record.Offset
	// MaxTime is the largest timestamp in ms, and LastID the entry id of the last record.
	MaxTime int64
	LastID  record.EntryID
	// Size is the object's length in bytes.
	Size uint32
	// HasMarkers is set if the object holds a transaction marker. Counting the entries of a stream
	// reads only such objects.
	HasMarkers bool
}

// Key returns the object's key, relative to the bucket's URL.
func (o Object) Key() string {
	return fmt.Sprintf("%s%d/%016x", DataPrefix(o.Timeline), o.Partition, o.Name)
}

// DataPrefix returns the common prefix of the keys of a timeline's objects.
func DataPrefix(timeline uint64) string { return fmt.Sprintf("%016x/data/", timeline) }

// Released is an object that no partition needs any more. Of an aborted upload only Timeline, Name
// and Partition are known, and the bucket may not have the object.
type Released struct {
	Object
	// Index and At are the index and the log time of the entry that released the object.
	Index record.Index
	At    record.LogTime
}

// appendName appends the fields that make up the key.
func (o *Object) appendName(dst []byte) []byte {
	return codec.AppendUvarint(codec.AppendUvarint(codec.AppendUvarint(dst, o.Timeline), o.Name), o.Partition)
}

func readName(r *codec.Reader) Object {
	return Object{Timeline: readUint(r), Name: readUint(r), Partition: record.PartitionID(readUint(r))}
}

func (o *Object) appendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(codec.AppendUvarint(o.appendName(dst), uint64(o.First)), uint64(o.Last))
	dst = codec.AppendUvarint(codec.AppendVarint(dst, o.MaxTime), uint64(o.LastID.Time))
	return codec.AppendBool(codec.AppendUvarint(codec.AppendUvarint(dst, o.LastID.Seq), o.Size), o.HasMarkers)
}

func readObject(r *codec.Reader) Object {
	o := readName(r)
	o.First, o.Last = record.Offset(r.Uvarint(math.MaxInt64)), record.Offset(r.Uvarint(math.MaxInt64))
	o.MaxTime = r.Varint(math.MinInt64, math.MaxInt64)
	o.LastID = record.EntryID{Time: record.LogTime(readUint(r)), Seq: readUint(r)}
	o.Size, o.HasMarkers = uint32(r.Uvarint(math.MaxUint32)), r.Bool()
	return o
}

func readUint(r *codec.Reader) uint64 { return r.Uvarint(math.MaxUint64) }

func readTime(r *codec.Reader) record.LogTime {
	return record.LogTime(r.Varint(math.MinInt64, math.MaxInt64))
}
