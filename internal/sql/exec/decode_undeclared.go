package exec

import (
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

var errNoTimestamp = errors.New("the timestamp is negative, and counts as 0")

// lenientPart reads the key, the fields or ROWVAL of an undeclared topic's records.
type lenientPart struct {
	decoder *format.LenientDecoder
	vectors []*types.Vector
	key     bool
}

// openUndeclared creates decoders for the parts that the query uses. raw is the vector of ROWVAL, or nil.
func (d *recordDecoder) openUndeclared(raw *types.Vector, schemas format.Schemas) error {
	s := d.source
	add := func(spec format.Spec, columns []types.Field, vectors ...*types.Vector) error {
		wanted := wantedColumns(vectors)
		if !slices.Contains(wanted, true) {
			return nil
		}
		decoder, err := format.NewLenientDecoder(spec, columns, wanted, s.Undeclared.AllFields, schemas)
		d.lenient = append(d.lenient, lenientPart{decoder, vectors, spec.Key})
		return err
	}
	err := errors.Join(add(s.KeyFormat, s.KeyColumns, d.keyColumns...), add(s.ValueFormat, s.ValueColumns, d.valueColumns...))
	if err != nil || raw == nil {
		return err
	}
	return add(format.Spec{Name: format.Kafka, Unwrapped: true}, []types.Field{{Name: "ROWVAL", Type: raw.Type}}, raw)
}

// decodeUndeclared is decode for an undeclared topic. It writes the row unless a schema is still being looked up.
func (d *recordDecoder) decodeUndeclared(r *record.Record, keyID, valueID []byte, row int) (written bool, loss Problem) {
	if r.Timestamp < 0 {
		loss = Problem{Reason: PartlyRead, Err: errNoTimestamp}
	}
	for _, part := range d.lenient {
		data, id := r.Value, valueID
		if part.key {
			data, id = r.Key, keyID
		}
		if err := part.decoder.Decode(data, id, part.vectors, row, &d.arena); err != nil {
			loss = Problem{Reason: PartlyRead, Err: err, InKey: part.key}
			if errors.Is(err, format.ErrNotYet) {
				return false, loss
			}
		}
	}
	b := d.batch
	for _, i := range d.others {
		b.columns[i].Set(row, d.part(&d.source.Read[i], r, 0, 0))
	}
	b.kind[row], b.time[row] = rowPut, max(r.Timestamp, 0)
	if d.timeColumn != nil {
		d.timeColumn.Set(row, types.Value{Int: b.time[row]})
	}
	return true, loss
}
