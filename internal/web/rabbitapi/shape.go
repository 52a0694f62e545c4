package rabbitapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops/definitions"
)

// Query parameters that shape a response: `columns` selects fields, and `sort` and
// `sort_reverse` order lists. Fields are named by dotted paths.

// sortKey is a value's sort key. Types are ordered as in RabbitMQ: numbers; then true, false
// and null, alphabetically; then objects, lists and strings. A missing field sorts as 0.
type sortKey struct {
	kind   int8
	number float64
	text   string
}

func (k sortKey) compare(o sortKey) int {
	return cmp.Or(cmp.Compare(k.kind, o.kind), cmp.Compare(k.number, o.number), strings.Compare(k.text, o.text))
}

// keyOf returns the sort key of a Go value or a decoded JSON value.
func keyOf(v any) sortKey {
	switch v := v.(type) {
	case int64:
		return sortKey{number: float64(v)}
	case float64:
		return sortKey{number: v}
	case json.Number:
		n, _ := v.Float64()
		return sortKey{number: n}
	case bool, definitions.Flag, nil:
		return sortKey{kind: 1, text: text(v)}
	case map[string]any:
		return sortKey{kind: 2, text: text(v)}
	case []any:
		return sortKey{kind: 3, text: text(v)}
	case string:
		return sortKey{kind: 4, text: v}
	}
	return sortKey{kind: 4, text: text(v)}
}

// fieldKey returns the sort key of the field at path in item, which may have any type.
func fieldKey(item any, path string) (sortKey, error) {
	v, err := generic(item)
	if err != nil {
		return sortKey{}, err
	}
	return keyOf(fieldOf(v, strings.Split(path, "."))), nil
}

// generic converts a value to its generic JSON form. Numbers keep their precision.
func generic(v any) (any, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("encoding an answer: %w", err)
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	var g any
	if err := d.Decode(&g); err != nil {
		return nil, fmt.Errorf("reading an answer: %w", err)
	}
	return g, nil
}

func fieldOf(v any, path []string) any {
	for _, name := range path {
		o, _ := v.(map[string]any)
		field, there := o[name]
		if !there {
			return json.Number("0")
		}
		v = field
	}
	return v
}

// text returns a value's JSON, for values that are sorted by their text.
func text(v any) string {
	b, _ := json.Marshal(v) // cannot fail: v was decoded from JSON
	return string(b)
}

// columns returns the field paths in the request's "columns" parameter, or nil if all fields
// are wanted.
func (q *request) columns() (paths [][]string) {
	for name := range strings.SplitSeq(q.r.URL.Query().Get("columns"), ",") {
		if name != "" {
			paths = append(paths, strings.Split(name, "."))
		}
	}
	return paths
}

// pick reduces an object, or each object in a list, to the fields that paths name.
func pick(v any, paths [][]string) any {
	switch v := v.(type) {
	case []any:
		for i := range v {
			v[i] = pick(v[i], paths)
		}
		return v
	case map[string]any:
		picked := map[string]any{}
		for name, field := range v {
			var rest [][]string
			whole := false
			for _, p := range paths {
				if p[0] == name {
					rest, whole = append(rest, p[1:]), whole || len(p) == 1
				}
			}
			switch {
			case whole:
				picked[name] = field
			case rest != nil:
				picked[name] = pick(field, rest)
			}
		}
		return picked
	}
	return v
}

// whole is a whole number that some tools write as a string.
type whole int

// UnmarshalJSON implements json.Unmarshaler.
func (n *whole) UnmarshalJSON(b []byte) error {
	return json.Unmarshal(bytes.Trim(b, `"`), (*int)(n))
}
