package exec

import (
	"bytes"
	"crypto/md5"
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/murmur"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

var errMisplaced = errors.New("the table's query writes this key to another partition")

// placement finds the partition to which a table's query writes a key.
type placement struct {
	*plan.Placement
	// decoder and encoder write a key again as the query does, because producers differ in spaces, quotes,
	// the order of fields and schema ids. They are nil where that cannot change the partition.
	decoder *format.Decoder
	encoder *format.Encoder
	arena   types.Arena
	buffer  []byte
}

// newPlacement returns nil for nil, which means that keys may be in any partition. The error may wrap format.ErrNotYet.
func newPlacement(stored *plan.Placement, schemas format.Schemas) (p *placement, err error) {
	if stored == nil {
		return nil, nil
	}
	p = &placement{Placement: stored}
	if p.Partitions == 1 || p.KeyFormat.Name == format.Kafka {
		return p, nil
	}
	if p.decoder, err = format.NewDecoder(p.KeyFormat, p.KeyColumns, nil, schemas); err != nil {
		return nil, err
	}
	p.encoder, err = format.NewEncoder(p.KeyFormat, p.KeyColumns, p.KeySchemaID, schemas)
	return p, err
}

// check returns errMisplaced unless a record's key belongs to a partition, or an error that wraps
// format.ErrNotYet. schemaID is the record's header that names the key's schema, or nil.
func (p *placement) check(whole, schemaID []byte, partition int) error {
	key, start, end, err := p.KeyFormat.CutWindow(whole)
	if err != nil { // the query writes no such key
		return errMisplaced
	}
	if key, err = p.encodeAgain(key, schemaID); err != nil {
		return err
	}
	home := int(murmur.Sum(key) % uint32(p.Partitions))
	if p.Ranges != nil {
		p.buffer = p.KeyFormat.AppendWindow(append(p.buffer[:0], key...), start, end)
		sum := md5.Sum(p.buffer)
		i, _ := slices.BinarySearchFunc(p.Ranges, sum[:], func(r plan.HashRange, sum []byte) int { return bytes.Compare(r.Last, sum) })
		home = p.Ranges[i].Partition
	}
	if home != partition {
		return errMisplaced
	}
	return nil
}

// encodeAgain returns a key as the query writes it, or unchanged if the query cannot write it. The result is
// valid until the next call.
func (p *placement) encodeAgain(key, schemaID []byte) ([]byte, error) {
	if p.decoder == nil {
		return key, nil
	}
	p.arena.Reset()
	values, null, err := p.decoder.DecodeValues(key, schemaID, &p.arena)
	if errors.Is(err, format.ErrNotYet) {
		return nil, err
	}
	if err == nil && !null {
		if encoded, null, err := p.encoder.AppendValues(p.buffer[:0], values); err == nil && !null {
			p.buffer, key = encoded, encoded
		}
	}
	return key, nil
}

// PlaceKeys rewrites the keys of records as the query of a placement encodes them, so that the hash of a key's bytes
// selects the partition in which readers expect it. table is the layout with which the records were encoded.
// PlaceKeys fails if that table would read another key back.
func PlaceKeys(stored *plan.Placement, table *plan.Layout, schemas format.Schemas, records []record.Record) error {
	if stored.KeyFormat.Window != "" {
		return errors.New("the query's keys have a window, which INSERT cannot set: insert into the stream that the query reads")
	}
	p, err := newPlacement(stored, schemas)
	if err != nil {
		return err
	}
	decoder, err := format.NewDecoder(table.KeyFormat, table.KeyColumns, nil, schemas)
	if err != nil {
		return err
	}
	read := func(key []byte) (row []byte, _ error) {
		values, _, err := decoder.DecodeValues(key, nil, &p.arena)
		for _, v := range values {
			row = types.AppendValue(row, v)
		}
		return row, err
	}
	for i := range records {
		key, err := p.encodeAgain(records[i].Key, nil)
		if err != nil {
			return err
		} else if bytes.Equal(key, records[i].Key) {
			continue
		}
		want, err := read(records[i].Key)
		if err != nil {
			return err
		}
		if got, err := read(key); err != nil || !bytes.Equal(got, want) {
			return errors.New("the key changes when it is encoded as the query does: declare the same key columns as the query's table")
		}
		records[i].Key = bytes.Clone(key)
	}
	return nil
}
