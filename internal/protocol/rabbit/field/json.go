package field

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
)

// FromJSON converts a JSON object, whose numbers are json.Number, to a table sorted by name.
// Integers become 64-bit values.
func FromJSON(o map[string]any) (Table, error) { return tableAt(o, 0) }

func tableAt(o map[string]any, depth int) (Table, error) {
	if depth > maxDepth { // check early: each nesting level copies all the levels inside it
		return nil, fmt.Errorf("nested more than %d levels deep", maxDepth)
	}
	var t Table
	for _, name := range slices.Sorted(maps.Keys(o)) {
		v, err := valueOf(o[name], depth)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		t = t.AppendValue(name, v)
	}
	return t, nil
}

// valueOf converts a JSON value at the given nesting depth.
func valueOf(v any, depth int) (Value, error) {
	switch v := v.(type) {
	case nil:
		return Value{Tag: TagVoid}, nil
	case bool:
		raw := []byte{0}
		if v {
			raw[0] = 1
		}
		return Value{Tag: TagBool, Raw: raw}, nil
	case string:
		return Value{Tag: TagString, Raw: []byte(v)}, nil
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return Value{Tag: TagInt64, Raw: binary.BigEndian.AppendUint64(nil, uint64(n))}, nil
		}
		f, err := v.Float64()
		if err != nil {
			return Value{}, fmt.Errorf("the number %s: %w", v, err)
		}
		return Value{Tag: TagDouble, Raw: binary.BigEndian.AppendUint64(nil, math.Float64bits(f))}, nil
	case map[string]any:
		t, err := tableAt(v, depth+1)
		return Value{Tag: TagTable, Raw: t}, err
	case []any:
		depth++
		if depth > maxDepth {
			return Value{}, fmt.Errorf("nested more than %d levels deep", maxDepth)
		}
		var a Array
		for _, item := range v {
			e, err := valueOf(item, depth)
			if err != nil {
				return Value{}, err
			}
			a = a.Append(e)
		}
		return Value{Tag: TagArray, Raw: a}, nil
	}
	return Value{}, fmt.Errorf("a %T", v)
}
