// Package fields converts the fields of a stream entry to a record that other protocols can read, and back
// (docs/reference/mapping.md). Any list of fields survives the round trip, and any record has fields.
package fields

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/record"
)

// headerFields is the header that describes how an entry's fields are laid out in its record.
// Without it the fields are the key, the value and the headers, in this order.
const headerFields = record.HeaderRedisFields

// The layouts, stored as the first byte of that header.
const (
	layoutPlaces = 1 // one field is the value; followed by its index, the key's index plus one, and its name
	layoutJSON   = 2 // the value is a JSON object of all fields
	layoutList   = 3 // the value is all names and values, each after its length
)

// In layoutPlaces, the varint of the key's index is padded to say which reserved names the entry's
// own headers have. Other headers with reserved names were added by a forwarding program, and are
// escaped. Commit 2fcfbc7 reads the same number from a padded varint, and never writes one.
const (
	ownAny     = 0 // no padding: the entry may repeat a reserved name
	ownNone    = 1 // one byte: no header has a reserved name
	ownEscaped = 2 // two bytes: some names look escaped, such as header.key, but none repeats a field

	varintMore = 0x80
)

// payloads are the field names that clients commonly use for the message body. The first of
// them that an entry has becomes the record's value.
var payloads = [...]string{"value", "payload", "body", "data"}

// The names of a record's key and value as fields; read only.
var keyField, valueField = []byte("key"), []byte(payloads[0])

// Packer converts fields to records, reusing its buffers.
type Packer struct {
	headers record.Headers
	value   []byte
	layout  []byte
}

// Pack returns the record for fields, which alternate names and values. The record aliases the
// packer and fields, and is valid until the next call.
func (p *Packer) Pack(fields [][]byte) record.Record {
	p.headers.Reset()
	payload, key := places(fields)
	switch {
	case !spellable(fields):
		return p.packList(fields, key)
	case payload < 0 && uniqueText(fields):
		return p.packObject(fields, key)
	case payload < 0:
		return p.packList(fields, key)
	}
	r := record.Record{Value: fields[2*payload+1]}
	if key >= 0 {
		r.Key = fields[2*key+1]
	}
	own := ownReserved(fields, payload, key)
	if natural := key+1 == payload && key <= 0 && bytes.Equal(fields[2*payload], valueField); !natural || own != ownNone {
		p.layout = append(p.layout[:0], layoutPlaces)
		p.layout = binary.AppendUvarint(p.layout, uint64(payload))
		p.layout = binary.AppendUvarint(p.layout, uint64(key+1))
		for range own {
			p.layout[len(p.layout)-1] |= varintMore
			p.layout = append(p.layout, 0)
		}
		p.layout = append(p.layout, fields[2*payload]...)
		p.headers.Add(headerFields, p.layout)
	}
	for i := 0; i+1 < len(fields); i += 2 {
		if i != 2*payload && i != 2*key {
			p.headers.Add(string(fields[i]), fields[i+1])
		}
	}
	r.Headers = p.headers
	return r
}

// ownReserved returns ownAny, ownNone or ownEscaped, depending on which reserved names occur
// among the fields that are stored as record headers.
func ownReserved(fields [][]byte, payload, key int) int {
	own := ownNone
	for i := 0; i < len(fields); i += 2 {
		if i == 2*payload || i == 2*key || !reservedField(fields[i], fields[2*payload]) {
			continue
		}
		if hidesField(fields[i], fields[2*payload]) {
			return ownAny
		}
		own = ownEscaped
	}
	return own
}

// hidesField reports whether a header has exactly the name of a field that holds the record's
// key or value.
func hidesField(name, payload []byte) bool {
	return bytes.Equal(name, keyField) || bytes.Equal(name, valueField) || bytes.Equal(name, payload)
}

// reservedField reports whether a header's name must be escaped. The second parameter is the
// name of the field that holds the record's value; see record.RenamedPrefix.
func reservedField(name, payload []byte) bool {
	stem := record.Stem(name)
	return bytes.Equal(stem, keyField) || bytes.Equal(stem, valueField) || bytes.Equal(stem, payload)
}

// places returns the indexes of the fields that become the record's value and key, -1 for none.
func places(fields [][]byte) (payload, key int) {
	payload, key = -1, -1
	best := len(payloads)
	for i := 0; i < len(fields); i += 2 {
		name := fields[i]
		if key < 0 && string(name) == "key" {
			key = i / 2
		}
		for n := range best {
			if string(name) == payloads[n] {
				best, payload = n, i/2
				break
			}
		}
	}
	if payload < 0 && len(fields) == 2 {
		return 0, -1
	}
	return payload, key
}

// reserved lists the prefixes of the protocols' internal headers.
var reserved = [...]string{"redis.", "amqp.", "sqs.", "polylog."}

// spellable reports whether every field name is valid as a header name.
func spellable(fields [][]byte) bool {
	for i := 0; i < len(fields); i += 2 {
		if !utf8.Valid(fields[i]) {
			return false
		}
		for _, r := range reserved {
			if len(fields[i]) > len(r) && string(fields[i][:len(r)]) == r {
				return false
			}
		}
	}
	return true
}

// uniqueText reports whether the fields fit a JSON object: unique names and UTF-8 values.
func uniqueText(fields [][]byte) bool {
	const few = 16
	var names map[string]bool
	if len(fields) > 2*few {
		names = make(map[string]bool, len(fields)/2)
	}
	for i := 0; i < len(fields); i += 2 {
		if !utf8.Valid(fields[i+1]) {
			return false
		}
		if names != nil {
			if names[string(fields[i])] {
				return false
			}
			names[string(fields[i])] = true
			continue
		}
		for j := 0; j < i; j += 2 {
			if bytes.Equal(fields[i], fields[j]) {
				return false
			}
		}
	}
	return true
}

func (p *Packer) packObject(fields [][]byte, key int) record.Record {
	v := append(p.value[:0], '{')
	for i := 0; i < len(fields); i += 2 {
		if i > 0 {
			v = append(v, ',')
		}
		v = appendQuoted(append(appendQuoted(v, fields[i]), ':'), fields[i+1])
	}
	p.value = append(v, '}')
	return p.whole(layoutJSON, fields, key)
}

func (p *Packer) packList(fields [][]byte, key int) record.Record {
	v := p.value[:0]
	for _, f := range fields {
		v = append(binary.AppendUvarint(v, uint64(len(f))), f...)
	}
	p.value = v
	return p.whole(layoutList, fields, key)
}

// whole returns a record whose value, p.value, encodes all the fields in the given layout.
func (p *Packer) whole(layout byte, fields [][]byte, key int) record.Record {
	p.layout = append(p.layout[:0], layout)
	p.headers.Add(headerFields, p.layout)
	r := record.Record{Value: p.value, Headers: p.headers}
	if key >= 0 {
		r.Key = fields[2*key+1]
	}
	return r
}

// appendQuoted appends a JSON string with the escapes that it needs and no others.
func appendQuoted(dst, s []byte) []byte {
	const digits = "0123456789abcdef"
	dst = append(dst, '"')
	for _, c := range s {
		switch {
		case c == '"' || c == '\\':
			dst = append(dst, '\\', c)
		case c == '\n':
			dst = append(dst, '\\', 'n')
		case c < ' ':
			dst = append(dst, '\\', 'u', '0', '0', digits[c>>4], digits[c&15])
		default:
			dst = append(dst, c)
		}
	}
	return append(dst, '"')
}

// unquote takes a string that appendQuoted wrote off the front of b.
func unquote(b []byte) (s, rest []byte, ok bool) {
	if len(b) == 0 || b[0] != '"' {
		return nil, nil, false
	}
	b = b[1:]
	end := bytes.IndexAny(b, `"\`)
	if end >= 0 && b[end] == '"' {
		return b[:end:end], b[end+1:], true
	}
	for len(b) > 0 && b[0] != '"' {
		if b[0] != '\\' {
			s, b = append(s, b[0]), b[1:]
			continue
		}
		switch {
		case len(b) > 1 && (b[1] == '"' || b[1] == '\\'):
			s, b = append(s, b[1]), b[2:]
		case len(b) > 1 && b[1] == 'n':
			s, b = append(s, '\n'), b[2:]
		default:
			if len(b) < 6 {
				return nil, nil, false
			}
			c, err := strconv.ParseUint(string(b[2:6]), 16, 8)
			if err != nil {
				return nil, nil, false
			}
			s, b = append(s, byte(c)), b[6:]
		}
	}
	if len(b) == 0 {
		return nil, nil, false
	}
	return s, b[1:], true
}

// Unpack appends to dst the fields that Redis clients see in a record, names and values in turn. They
// alias the record.
func Unpack(dst [][]byte, r *record.Record) [][]byte {
	layout, _ := r.Headers.Get(headerFields)
	start := len(dst)
	if len(layout) > 0 {
		ok := false
		switch layout[0] {
		case layoutPlaces:
			dst, ok = unpackPlaces(dst, layout[1:], r)
		case layoutJSON:
			dst, ok = unpackObject(dst, r.Value)
		case layoutList:
			dst, ok = unpackList(dst, r.Value)
		}
		if ok {
			return appendAdded(dst, start, r, layout[0] != layoutPlaces)
		}
		dst = dst[:start] // the layout header was not written by Packer.Pack
	}
	if r.Key != nil {
		dst = append(dst, keyField, r.Key)
	}
	if r.Value != nil {
		dst = append(dst, valueField, r.Value)
	}
	dst = appendHeaders(dst, r, func(name []byte) bool { return reservedField(name, valueField) })
	if len(dst) == start { // an entry has at least one field
		dst = append(dst, valueField, nil)
	}
	return dst
}

// appendAdded extends an entry's fields, dst[start:], with the additions of a program that
// forwarded its record: a key and, if the value holds all fields, any headers.
func appendAdded(dst [][]byte, start int, r *record.Record, inValue bool) [][]byte {
	if r.Key != nil && !hasField(dst[start:], keyField) {
		dst = append(dst, keyField, r.Key)
	}
	if !inValue || r.Headers.Len() == 1 {
		return dst
	}
	stems := make(map[string]bool, (len(dst)-start)/2)
	for i := start; i < len(dst); i += 2 {
		stems[string(dst[i])] = true
	}
	return appendHeaders(dst, r, func(name []byte) bool { return reservedField(name, valueField) || stems[string(record.Stem(name))] })
}

func hasField(fields [][]byte, name []byte) bool {
	for i := 0; i < len(fields); i += 2 {
		if bytes.Equal(fields[i], name) {
			return true
		}
	}
	return false
}

// appendHeaders appends the headers of a record as fields, except the internal ones. It escapes
// the names that would hide a field: most clients keep only the last field of a name.
func appendHeaders(dst [][]byte, r *record.Record, escape func(name []byte) bool) [][]byte {
	for name, value := range r.Headers.All() {
		switch {
		case record.HiddenHeader(name, value):
		case escape(name):
			dst = append(dst, append([]byte(record.RenamedPrefix), name...), value)
		default:
			dst = append(dst, name, value)
		}
	}
	return dst
}

// appendOwnHeaders is appendHeaders for an entry whose own fields may look escaped. It escapes an
// added header repeatedly, up to a few times, until no other header has its name.
func appendOwnHeaders(dst [][]byte, r *record.Record, added func(name []byte) bool) [][]byte {
	const tries = 8
	start := len(dst)
	dst = appendHeaders(dst, r, func([]byte) bool { return false })
	escaped := map[string][]byte{}
	for i := start; i < len(dst); i += 2 {
		if !added(dst[i]) {
			continue
		}
		name := escaped[string(dst[i])]
		if name == nil {
			name = dst[i]
			for n := 0; n < tries && hasField(dst[start:], name); n++ {
				name = append([]byte(record.RenamedPrefix), name...)
			}
			escaped[string(dst[i])] = name
		}
		dst[i] = name
	}
	return dst
}

func unpackPlaces(dst [][]byte, layout []byte, r *record.Record) ([][]byte, bool) {
	payload, n := binary.Uvarint(layout)
	if n <= 0 {
		return dst, false
	}
	key, m := binary.Uvarint(layout[n:])
	if m <= 0 {
		return dst, false
	}
	name, start := layout[n+m:], len(dst)
	if payload == 0 && key == 0 && r.Headers.Len() == 1 { // the only field
		return append(dst, name, r.Value), true
	}
	switch index := layout[n : n+m]; {
	case m == 1 || index[m-1] != 0: // ownAny; an entry without a key has no header of that name
		dst = appendOwnHeaders(dst, r, func(header []byte) bool { return key == 0 && bytes.Equal(header, keyField) })
	case m > 2 && index[m-2] == varintMore: // ownEscaped
		dst = appendOwnHeaders(dst, r, func(header []byte) bool { return hidesField(header, name) })
	default:
		dst = appendHeaders(dst, r, func(header []byte) bool { return reservedField(header, name) })
	}
	// A forwarding program may have dropped headers, so an index can lie beyond the end.
	put := func(place uint64, name, value []byte) {
		dst = slices.Insert(dst, start+2*int(min(place, uint64(len(dst)-start)/2)), name, value)
	}
	// Insert the field with the lower index first, because the higher index assumes that it is
	// present.
	if key > 0 && key-1 < payload && r.Key != nil {
		put(key-1, keyField, r.Key)
	}
	put(payload, name, r.Value)
	if key > payload && r.Key != nil {
		put(key-1, keyField, r.Key)
	}
	return dst, true
}

func unpackObject(dst [][]byte, b []byte) ([][]byte, bool) {
	if len(b) < 2 || b[0] != '{' {
		return dst, false
	}
	for b = b[1:]; ; b = b[1:] {
		name, rest, ok := unquote(b)
		if !ok || len(rest) == 0 || rest[0] != ':' {
			return dst, false
		}
		value, rest, ok := unquote(rest[1:])
		if !ok || len(rest) == 0 {
			return dst, false
		}
		dst = append(dst, name, value)
		b = rest
		if b[0] != ',' {
			return dst, string(b) == "}"
		}
	}
}

func unpackList(dst [][]byte, b []byte) ([][]byte, bool) {
	start := len(dst)
	for len(b) > 0 {
		n, size := binary.Uvarint(b)
		if size <= 0 || n > uint64(len(b)-size) {
			return dst, false
		}
		dst = append(dst, b[size:size+int(n)])
		b = b[size+int(n):]
	}
	return dst, len(dst) > start && (len(dst)-start)%2 == 0
}
