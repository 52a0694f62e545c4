package store

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// ErrLost reports that the local store, or a Copy in it, can no longer be used. The caller closes
// what it has open there and opens it again, which rebuilds what is missing.
var ErrLost = errors.New("the local store of SQL state must be rebuilt")

// Database is a node's local store: an ordered map that is safe for concurrent use. Package diskstore
// has the real one, and MemoryDatabase is that of simulations.
//
// Every error wraps ErrLost. After one error, all calls fail.
type Database interface {
	// Get returns a key's value, which belongs to the caller.
	Get(key []byte) (value []byte, found bool, err error)
	// Scan calls yield for the keys in [from, to) in order, as of one point in time, until yield
	// returns false. A nil to has no bound. The slices are valid during the call.
	Scan(from, to []byte, yield func(key, value []byte) bool) error
	// Write applies the writes in order and atomically, and keeps none of their slices. A crash
	// may undo a call, but then also undoes all later ones.
	Write(writes []Write) error
}

// Write is one change to a Database. If End is set, it deletes the keys in [Key, End). Otherwise
// it deletes Key if Value is nil, and sets it if not.
type Write struct{ Key, Value, End []byte }

// CopyKind says what a Copy is a copy of.
type CopyKind uint8

// The kinds of Copy. The numbers are stored.
const (
	// TaskCopy is a copy of a task's changelog.
	TaskCopy CopyKind = 1
	// TableCopy is a copy of a partition of a table's topic, for pull queries.
	TableCopy CopyKind = 2
)

// CopyID names a Copy. The same ID must never stand for two different logs.
type CopyID struct {
	// Shard is the shard that holds the log.
	Shard uint32
	Kind  CopyKind
	// Owner is the ID of the job or the table. Part is the number of the task or the partition.
	Owner uint64
	Part  uint32
}

const copyIDBytes = 17

func (id CopyID) prefix() []byte {
	b := append(binary.BigEndian.AppendUint32(make([]byte, 0, copyIDBytes), id.Shard), byte(id.Kind))
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b, id.Owner), id.Part)
}

// Copies lists the Copies in a Database, so that the caller can drop those whose job, table or
// replica is gone.
func Copies(db Database) (ids []CopyID, err error) {
	for from := []byte{}; from != nil && err == nil; {
		start := from
		from = nil
		err = db.Scan(start, nil, func(key, _ []byte) bool {
			if len(key) > copyIDBytes {
				be := binary.BigEndian
				ids = append(ids, CopyID{be.Uint32(key), CopyKind(key[4]), be.Uint64(key[5:]), be.Uint32(key[13:])})
				from = PrefixEnd(key[:copyIDBytes])
			}
			return from == nil
		})
	}
	return ids, err
}

// Drop deletes a Copy, which must not be open.
func Drop(db Database, id CopyID) error {
	prefix := id.prefix()
	if err := db.Write([]Write{{Key: prefix, End: append(id.prefix(), copyEnd)}}); err != nil {
		return fmt.Errorf("dropping a copy: %w", err)
	}
	return nil
}
