package format

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/jsonscan"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

var (
	errTooLarge = fmt.Errorf("an ARRAY, MAP or STRUCT has more than %d bytes", types.MaxValueBytes)
	errTooDeep  = jsonscan.ErrTooDeep
	errNullKey  = errors.New("a key of the MAP is null")
)

// builder collects the parts of one nested value at a time. Each reader of a nested type has its
// own, which is enough because no type contains itself.
type builder struct {
	buf []byte
	// entries locates the entries of a MAP in buf.
	entries []entrySpan
}

// entrySpan is an entry of a MAP: its key is buf[start:value], its value buf[value:end].
type entrySpan struct{ start, value, end int32 }

func (b *builder) reset() { b.buf, b.entries = b.buf[:0], b.entries[:0] }

// add appends an element or a field.
func (b *builder) add(v types.Value) error {
	b.buf = types.AppendValue(b.buf, v)
	if len(b.buf) > types.MaxValueBytes {
		return errTooLarge
	}
	return nil
}

// addEntry appends an entry of a MAP.
func (b *builder) addEntry(key, value types.Value) error {
	if key.Null {
		return errNullKey
	}
	e := entrySpan{start: int32(len(b.buf))}
	b.buf = types.AppendValue(b.buf, key)
	e.value = int32(len(b.buf))
	err := b.add(value)
	e.end = int32(len(b.buf))
	b.entries = append(b.entries, e)
	return err
}

// addPair appends an entry of a MAP that was read as a value of entryType.
func (b *builder) addPair(pair types.Value) error {
	return b.addEntry(pair.Element(0), pair.Element(1))
}

// finish returns the value. Of the entries of a MAP that have the same key, the last one stays.
func (b *builder) finish(a *types.Arena) types.Value {
	count := len(b.entries)
	compareKeys := func(x, y entrySpan) int { return bytes.Compare(b.buf[x.start:x.value], b.buf[y.start:y.value]) }
	slices.SortFunc(b.entries, func(x, y entrySpan) int { return cmp.Or(compareKeys(x, y), cmp.Compare(y.start, x.start)) })
	b.entries = slices.CompactFunc(b.entries, func(x, y entrySpan) bool { return compareKeys(x, y) == 0 })
	if len(b.entries) == count {
		return types.Value{Bytes: a.Copy(b.buf)}
	}
	slices.SortFunc(b.entries, func(x, y entrySpan) int { return cmp.Compare(x.start, y.start) })
	out := a.Begin()
	for _, e := range b.entries {
		out = append(out, b.buf[e.start:e.end]...)
	}
	return types.Value{Bytes: a.Keep(out)}
}

// structOf returns the STRUCT that has the given fields.
func (b *builder) structOf(fields []types.Value, a *types.Arena) (types.Value, error) {
	b.reset()
	for _, v := range fields {
		if err := b.add(v); err != nil {
			return types.NullValue, err
		}
	}
	return types.Value{Bytes: a.Copy(b.buf)}, nil
}

func setNull(values []types.Value) {
	for i := range values {
		values[i] = types.NullValue
	}
}

// split decodes the fields of a STRUCT.
func split(v types.Value, fields []types.Value) {
	for i := range fields {
		fields[i], v.Bytes = types.ReadValue(v.Bytes)
	}
}

// entryType returns the type of a MAP's entries in the formats that write a MAP as a list of pairs.
func entryType(t *types.Type) *types.Type {
	return types.StructOf(types.Field{Name: "key", Type: t.Key}, types.Field{Name: "value", Type: t.Elem})
}

// cutItem returns the first element of an ARRAY, or the first entry of a MAP as a value of entryType.
func cutItem(kind types.Kind, items []byte) (item types.Value, rest []byte) {
	item, rest = types.ReadValue(items)
	if kind == types.Map {
		_, rest = types.ReadValue(rest)
		item = types.Value{Bytes: items[:len(items)-len(rest)]}
	}
	return item, rest
}

// itemType returns the type of the values that cutItem returns.
func itemType(t *types.Type) *types.Type {
	if t.Kind == types.Map {
		return entryType(t)
	}
	return t.Elem
}

// addItem is the reverse of cutItem.
func (b *builder) addItem(kind types.Kind, item types.Value) error {
	if kind == types.Map {
		return b.addPair(item)
	}
	return b.add(item)
}
