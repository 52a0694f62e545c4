package pgvalue

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
)

var errNested = errors.New("an array has several dimensions, which its schema cannot express")

func (m *Modes) array(element *Type) *Mapping {
	inner := m.known(element)
	if inner == nil {
		return nil
	}
	inner.Schema.Optional = true
	delimiters := string(element.delimiter()) + "}"
	parse := func(text []byte, arena *data.Arena) (data.Value, error) {
		return parseArray(text, delimiters, inner.Parse, arena)
	}
	return &Mapping{
		Schema:     data.Schema{Type: data.TypeArray, Element: &inner.Schema},
		Parse:      parse,
		Zero:       data.Array(nil),
		DropsZeros: inner.DropsZeros,
		computed:   noDefault,
	}
}

// delimiter separates the items in an array of the type.
func (t *Type) delimiter() byte {
	if t.Name == "box" {
		return ';'
	}
	return ','
}

// parseArray reads text such as {1,NULL,"a b"}. Bounds before it, as in [0:1]={7,8}, are dropped.
func parseArray(text []byte, delimiters string, parse Parser, arena *data.Arena) (data.Value, error) {
	_, text, found := bytes.Cut(text, []byte("{"))
	switch {
	case !found || len(text) == 0:
		return data.Value{}, errSyntax
	case text[0] == '{':
		return data.Value{}, errNested
	case text[0] == '}':
		return data.Array(nil), nil
	}
	items := arena.Values(1 + bytes.Count(text, []byte(delimiters[:1])))[:0]
	var inexact error
	for len(text) > 0 {
		item, rest, ok := cutItem(text, delimiters, arena)
		if !ok || len(rest) == 0 {
			return data.Value{}, errSyntax
		}
		if !item.IsNull() {
			var err error
			item, err = parse(item.Bytes(), arena)
			if errors.Is(err, ErrMonths) {
				inexact = err
			} else if err != nil {
				return data.Value{}, err
			} else if item.IsNull() {
				inexact = ErrNullItem
			}
		}
		items, text = append(items, item), rest[1:]
	}
	return data.Array(items), inexact
}

// cutItem reads a quoted string, or a bare word up to one of the delimiters. The word NULL is null.
func cutItem(text []byte, delimiters string, arena *data.Arena) (item data.Value, rest []byte, ok bool) {
	if len(text) == 0 || text[0] != '"' {
		end := bytes.IndexAny(text, delimiters)
		if end < 0 {
			end = len(text)
		}
		if string(text[:end]) != "NULL" {
			item = data.StringOf(text[:end])
		}
		return item, text[end:], true
	}
	end := 1
	for ; end < len(text) && text[end] != '"'; end++ {
		if text[end] == '\\' {
			end++
		}
	}
	if end >= len(text) {
		return item, nil, false
	}
	content := text[1:end]
	if bytes.IndexByte(content, '\\') >= 0 {
		plain := arena.Copy(content)[:0]
		for i := 0; i < len(content); i++ {
			if content[i] == '\\' {
				i++
			}
			plain = append(plain, content[i])
		}
		content = plain
	}
	return data.StringOf(content), text[end+1:], true
}

func (m *Modes) hstore() *Mapping {
	if m.Hstore == "map" {
		mapping := newMapping(data.TypeMap, "", parseHstore, "")
		mapping.Schema.Key, mapping.Schema.Element = &data.Schema{Type: data.TypeString}, &data.Schema{Type: data.TypeString, Optional: true}
		mapping.computed = noDefault
		return mapping
	}
	mapping := newMapping(data.TypeString, JSONName, func(text []byte, arena *data.Arena) (data.Value, error) {
		pairs, err := parseHstore(text, arena)
		return pairsAsJSON(pairs), err
	}, "")
	mapping.Unavailable = hstorePlaceholder(m.Placeholder)
	return mapping
}

func pairsAsJSON(pairs data.Value) data.Value {
	text, _ := convert.AppendJSON(nil, data.Datum{Value: pairs}) // a map of strings always has a JSON form
	return data.StringOf(text)
}

// parseHstore reads text such as "a"=>"1", "b"=>NULL, and returns a map in the order of its keys.
func parseHstore(text []byte, arena *data.Arena) (data.Value, error) {
	var pairs [][2]data.Value
	for len(text) > 0 {
		key, rest, keyOK := cutItem(text, "=", arena)
		rest, hasArrow := bytes.CutPrefix(rest, []byte("=>"))
		value, rest, valueOK := cutItem(rest, ",", arena)
		if !keyOK || !hasArrow || !valueOK || key.IsNull() {
			return data.Value{}, errSyntax
		}
		pairs, text = append(pairs, [2]data.Value{key, value}), bytes.TrimPrefix(rest, []byte(", "))
	}
	slices.SortFunc(pairs, func(a, b [2]data.Value) int { return strings.Compare(a[0].Text(), b[0].Text()) })
	entries := arena.Values(2 * len(pairs))
	for i, pair := range pairs {
		entries[2*i], entries[2*i+1] = pair[0], pair[1]
	}
	return data.Map(entries), nil
}

func (m *Modes) bits(t *Type) *Mapping {
	varies := t.Name == "varbit"
	if varies && m.Varbit == "string" {
		return textual(bitStringName, "")
	}
	mapping := packedBits(int(t.Modifier))
	mapping.DropsZeros = varies
	return mapping
}

// packedBits maps a bit string to a little-endian number without leading zeros, and bit(1) to a boolean.
func packedBits(length int) *Mapping {
	if length == 1 {
		return boolean()
	} else if length < 0 {
		length = math.MaxInt32
	}
	mapping := newMapping(data.TypeBytes, bitsName, func(text []byte, arena *data.Arena) (data.Value, error) {
		text = bytes.TrimLeft(text, "0")
		number := arena.Copy(text[:(len(text)+7)/8])
		clear(number)
		for i := range text {
			number[i/8] |= text[len(text)-1-i] & 1 << (i % 8)
		}
		return data.Bytes(number), nil
	}, "")
	mapping.Schema.Parameters = []data.Parameter{{Name: "length", Value: strconv.Itoa(length)}}
	return mapping
}

func point() *Mapping {
	mapping := newMapping(data.TypeStruct, pointName, parsePoint, "(0,0)")
	coordinate := &data.Schema{Type: data.TypeFloat64}
	mapping.Schema.Doc = "Geometry (POINT)"
	mapping.Schema.Fields = []data.Field{
		{Name: "x", Schema: coordinate},
		{Name: "y", Schema: coordinate},
		{Name: "wkb", Schema: &data.Schema{Type: data.TypeBytes, Optional: true}},
		{Name: "srid", Schema: &data.Schema{Type: data.TypeInt32, Optional: true}},
	}
	return mapping
}

func parsePoint(text []byte, arena *data.Arena) (data.Value, error) {
	left, right, _ := strings.Cut(strings.Trim(view(text), "()"), ",")
	fields := arena.Values(4)
	// Well-known binary: little-endian, the type of points, and the coordinates.
	wkb := append(make([]byte, 0, 21), 1, 1, 0, 0, 0)
	for i, coordinate := range [...]string{left, right} {
		f, err := strconv.ParseFloat(coordinate, 64)
		if err != nil {
			return data.Value{}, errSyntax
		}
		fields[i], wkb = data.Float(f), binary.LittleEndian.AppendUint64(wkb, math.Float64bits(f))
	}
	fields[2] = data.Bytes(arena.Copy(wkb))
	return data.Struct(fields), nil
}
