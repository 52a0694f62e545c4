package convert

import (
	"bytes"
	"cmp"
	"slices"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// mapBuilder collects the entries of a map. AMQP 1.0 forbids repeated keys, so the last one wins.
type mapBuilder struct {
	b       []byte // the encoded keys and values
	entries []mapEntry
}

// mapEntry locates an entry at b[start:end]. The key's text is b[name:value]; flush sets end.
type mapEntry struct{ start, name, value, end int32 }

// key starts an entry. b is m.b with the key appended, whose last size bytes identify it. The caller
// appends a value to the result, and assigns that to m.b.
func (m *mapBuilder) key(b []byte, size int) []byte {
	m.entries = append(m.entries, mapEntry{start: int32(len(m.b)), name: int32(len(b) - size), value: int32(len(b))})
	return b
}

// symbol is like key, for a symbol.
func (m *mapBuilder) symbol(name string) []byte {
	return m.key(wire.AppendSymbol(m.b, name), len(name))
}

func (m *mapBuilder) add(key, v wire.Value) {
	b := key.Append(m.b)
	name, ok := key.Text()
	if !ok {
		name = b[len(m.b):]
	}
	m.b = v.Append(m.key(b, len(name)))
}

func (m *mapBuilder) addField(name []byte, v field.Value, appendKey func(b, name []byte) []byte) {
	if utf8.Valid(name) {
		m.b = appendValue(m.key(appendKey(m.b, name), len(name)), v)
	}
}

func (m *mapBuilder) name(e mapEntry) []byte { return m.b[e.name:e.value] }

// flush appends the map, sorted by key, and resets the builder.
func (m *mapBuilder) flush(b []byte) []byte {
	end := int32(len(m.b))
	for i, e := range slices.Backward(m.entries) {
		m.entries[i].end, end = end, e.start
	}
	slices.SortFunc(m.entries, func(x, y mapEntry) int {
		return cmp.Or(bytes.Compare(m.name(x), m.name(y)), int(y.start-x.start))
	})
	b, start := wire.BeginMap(b)
	for i, e := range m.entries {
		if i == 0 || !bytes.Equal(m.name(e), m.name(m.entries[i-1])) {
			b = append(b, m.b[e.start:e.end]...)
		}
	}
	m.reset()
	return wire.Finish(b, start)
}

func (m *mapBuilder) reset() { m.b, m.entries = m.b[:0], m.entries[:0] }
