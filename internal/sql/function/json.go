package function

import (
	"bytes"
	"errors"
	"math"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

var (
	errNotJSON  = errors.New("the text is not valid JSON")
	errJSONPath = errors.New(`the path must look like $.name[0]["other name"], with at most 64 steps`)
)

func defineJSON(r *registry) {
	r.category = "JSON"
	r.define("EXTRACTJSONFIELD", "The value at a path such as `$.items[0].name`, as text, or NULL. Positions count from 0.").
		bound("json STRING; path STRING -> STRING", bindExtractJSON)
	r.define("IS_JSON_STRING", "Whether the text is valid JSON.").
		row("text STRING -> BOOLEAN", func(_ *Context, a []types.Value) (types.Value, error) {
			return boolean(parseJSON(a[0].Bytes) != nil)
		}).takingNull()
	r.define("JSON_ARRAY_CONTAINS", "Whether a JSON array has an element that equals the value.").
		bound("json STRING; value T -> BOOLEAN", bindJSONContains).takingNull()
	r.define("JSON_ARRAY_LENGTH", "The number of elements of a JSON array, or NULL for other JSON.").
		bound("json STRING -> INT", withJSON('[', func(_ *Context, j jsonText, _ *mapBuilder) (types.Value, error) {
			var n int64
			for range j.items() {
				n++
			}
			return integer(n)
		}))
	r.define("JSON_ITEMS", "The elements of a JSON array, each as JSON, or NULL for other JSON.").
		bound("json STRING -> ARRAY<STRING>", withJSON('[', jsonItems))
	r.define("JSON_KEYS", "The names in a JSON object, or NULL for other JSON.").bound("json STRING -> ARRAY<STRING>", withJSON('{', jsonKeys))
	r.define("JSON_RECORDS", "The members of a JSON object, each value as text, or NULL for other JSON.").
		bound("json STRING -> MAP<STRING, STRING>", withJSON('{', func(c *Context, j jsonText, m *mapBuilder) (types.Value, error) {
			for name, value := range j.members() {
				m.put(types.Value{Bytes: name}, value.text(c))
			}
			return m.value(c)
		}))
	r.define("JSON_CONCAT", "Merges JSON objects; the last value of a name wins. Any other values are joined into one array.").
		bound("json STRING; more STRING... -> STRING", bindJSONConcat)
	r.define("TO_JSON_STRING", "Any value as JSON.").bound("value T -> STRING", func(b *binding) (rowFunc, error) {
		return func(c *Context, a []types.Value) (types.Value, error) {
			return c.keep(appendJSON(c.Arena.Begin(), b.params[0], a[0]))
		}, nil
	}).takingNull()
}

// withJSON binds a function of one JSON array or object, which receives an empty map to work with.
func withJSON(start byte, f func(*Context, jsonText, *mapBuilder) (types.Value, error)) func(*binding) (rowFunc, error) {
	return func(*binding) (rowFunc, error) {
		var m mapBuilder
		return func(c *Context, a []types.Value) (types.Value, error) {
			j := parseJSON(a[0].Bytes)
			if j == nil && len(a[0].Bytes) > 0 {
				return fail(errNotJSON)
			} else if !j.is(start) {
				return null()
			}
			m.reset(types.StringType)
			return f(c, j, &m)
		}, nil
	}
}

func jsonItems(c *Context, j jsonText, _ *mapBuilder) (types.Value, error) {
	out := c.Arena.Begin()
	for item := range j.items() {
		var start int
		out, start = types.BeginNested(out)
		out = types.EndNested(item.appendCompact(out), start)
	}
	return c.keep(out)
}

func jsonKeys(c *Context, j jsonText, m *mapBuilder) (types.Value, error) {
	out := c.Arena.Begin()
	for name := range j.members() {
		if _, added := m.keys.add(types.Value{Bytes: name}); added {
			out = appendBytes(out, name)
		}
	}
	return c.keep(out)
}

// pathStep selects an object's member by name, or an array's element if the name is a position.
type pathStep struct {
	name     string
	position int // -1 if the name is no position
}

func compileJSONPath(path string) (steps []pathStep, _ error) {
	rest, ok := strings.CutPrefix(path, "$")
	for ok && rest != "" && len(steps) < maxJSONPathSteps {
		var name string
		switch {
		case strings.HasPrefix(rest, `["`) || strings.HasPrefix(rest, `['`):
			name, rest, ok = strings.Cut(rest[2:], rest[1:2]+"]")
		case strings.HasPrefix(rest, `."`):
			name, rest, ok = strings.Cut(rest[2:], `"`)
		case rest[0] == '[':
			name, rest, ok = strings.Cut(rest[1:], "]")
		default:
			end := 1 + strings.IndexAny(rest[1:]+".", ".[")
			name, rest, ok = rest[1:end], rest[end:], rest[0] == '.'
			if name == "" && strings.HasPrefix(rest, "[") {
				continue
			}
		}
		position, err := strconv.Atoi(name)
		if err != nil {
			position = -1
		}
		steps = append(steps, pathStep{name, position})
	}
	if !ok || rest != "" {
		return nil, errJSONPath
	}
	return steps, nil
}

func (s pathStep) follow(j jsonText) (found jsonText) {
	if j.is('{') {
		for name, value := range j.members() {
			if string(name) == s.name {
				found = value
			}
		}
	} else if j.is('[') {
		for item := range j.items() {
			if s.position == 0 {
				return item
			}
			s.position--
		}
	}
	return found
}

func bindExtractJSON(b *binding) (rowFunc, error) { return bindJSONPath(b, jsonText.text) }

// bindJSONPath binds a function of the value at a path, which is NULL if there is none.
func bindJSONPath(b *binding, result func(jsonText, *Context) types.Value) (rowFunc, error) {
	paths, err := cacheFor(b, 1, compileJSONPath)
	return func(c *Context, a []types.Value) (types.Value, error) {
		steps, err := paths.get(a[1].Bytes)
		if err != nil {
			return fail(err)
		}
		j, _ := cutJSON(a[0].Bytes) // text after the first value is ignored
		if len(j) > 0 && parseJSON(j) == nil {
			return fail(errNotJSON)
		}
		for _, step := range steps {
			j = step.follow(j)
		}
		if len(j) == 0 || j.is('n') {
			return null()
		}
		return result(j, c), nil
	}, err
}

func bindJSONContains(b *binding) (rowFunc, error) {
	t := b.params[1]
	var wanted []byte
	return func(_ *Context, a []types.Value) (types.Value, error) {
		j := parseJSON(a[0].Bytes)
		if !j.is('[') {
			return boolean(false)
		}
		wanted = appendJSON(wanted[:0], t, a[1])
		number, numberErr := 0.0, errNotJSON
		if t.Kind == types.Double || t.Kind == types.Decimal {
			number, numberErr = strconv.ParseFloat(string(wanted), 64)
		}
		for item := range j.items() {
			found := bytes.Equal(item, wanted)
			if item.is('"') && t.Kind == types.String && !a[1].Null {
				found = bytes.Equal(item.unquote(), a[1].Bytes)
			} else if numberErr == nil {
				f, err := strconv.ParseFloat(string(item), 64)
				found = err == nil && f == number
			}
			if found {
				return boolean(true)
			}
		}
		return boolean(false)
	}, nil
}

func bindJSONConcat(*binding) (rowFunc, error) {
	var merged mapBuilder
	return func(c *Context, a []types.Value) (types.Value, error) {
		objects := true
		for i := range a {
			a[i].Bytes = parseJSON(a[i].Bytes)
			if a[i].Bytes == nil {
				return fail(errNotJSON)
			}
			objects = objects && a[i].Bytes[0] == '{'
		}
		if objects {
			return mergeObjects(c, &merged, a)
		}
		out := append(c.Arena.Begin(), '[')
		for _, v := range a {
			j := jsonText(v.Bytes)
			if j.is('[') {
				j = bytes.Trim(j[1:len(j)-1], jsonSpace)
			}
			if len(j) > 0 && len(out) > 1 {
				out = append(out, ',')
			}
			out = j.appendCompact(out)
			if len(out) > types.MaxValueBytes {
				return fail(ErrTooLarge)
			}
		}
		return c.keep(append(out, ']'))
	}, nil
}

func mergeObjects(c *Context, merged *mapBuilder, objects []types.Value) (types.Value, error) {
	merged.reset(types.StringType)
	for _, v := range objects {
		for name, value := range jsonText(v.Bytes).members() {
			merged.put(types.Value{Bytes: name}, types.Value{Bytes: value})
		}
		if len(merged.keys.keys) > types.MaxValueBytes {
			return fail(ErrTooLarge)
		}
	}
	out := append(c.Arena.Begin(), '{')
	for i, e := range merged.entries {
		if i > 0 {
			out = append(out, ',')
		}
		out = jsonText(e[1].Bytes).appendCompact(append(appendQuoted(out, e[0].Bytes), ':'))
		if len(out) > types.MaxValueBytes {
			return fail(ErrTooLarge)
		}
	}
	return c.keep(append(out, '}'))
}

// appendJSON stops soon after dst has passed types.MaxValueBytes.
func appendJSON(dst []byte, t *types.Type, v types.Value) []byte {
	switch {
	case v.Null:
		return append(dst, "null"...)
	case t.Kind == types.String:
		return appendQuoted(dst, v.Bytes)
	case t.Kind == types.Bytes || isTemporal(t) || t.Kind == types.Double && (math.IsNaN(v.Double()) || math.IsInf(v.Double(), 0)):
		return append(appendText(append(dst, '"'), t, v), '"')
	case !t.Nested():
		return appendText(dst, t, v)
	}
	brackets := "{}"
	if t.Kind == types.Array {
		brackets = "[]"
	}
	dst = append(dst, brackets[0])
	for i, rest := 0, v.Bytes; len(rest) > 0 && len(dst) <= types.MaxValueBytes; i++ {
		if i > 0 {
			dst = append(dst, ',')
		}
		elem := t.Elem
		v, rest = types.ReadValue(rest)
		switch t.Kind {
		case types.Map:
			if t.Key.Kind != types.String || v.Null {
				v.Bytes = appendText(nil, t.Key, v)
			}
			dst = append(appendQuoted(dst, v.Bytes), ':')
			v, rest = types.ReadValue(rest)
		case types.Struct:
			dst, elem = append(appendQuoted(dst, []byte(t.Fields[i].Name)), ':'), t.Fields[i].Type
		default: // an array's elements have no names
		}
		dst = appendJSON(dst, elem, v)
	}
	return append(dst, brackets[1])
}
