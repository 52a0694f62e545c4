package sqlcases

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

func (r *run) compareOutputs() error {
	for i, want := range r.Outputs {
		if len(r.got[want.Topic]) == 0 {
			return fmt.Errorf("output %d is missing: key %s, value %s", i+1, want.Key, want.Value)
		}
		if err := r.compareRecord(want, r.got[want.Topic][0]); err != nil {
			return fmt.Errorf("output %d: %w", i+1, err)
		}
		r.got[want.Topic] = r.got[want.Topic][1:]
	}
	for _, topic := range r.watched() {
		if left := r.got[topic]; len(left) > 0 {
			return fmt.Errorf("%s has %d records too many, first key %q, value %q", topic, len(left), left[0].Key, left[0].Value)
		}
	}
	return nil
}

func (r *run) compareRecord(want caseRecord, got Record) error {
	source, err := r.sourceOn(want.Topic)
	if err != nil {
		return err
	}
	key, start, end := cutWindow(source.Key.Spec, got.Key)
	if err := r.compareSide("key", source.Key, want.Key, key); err != nil {
		return err
	}
	if err := r.compareSide("value", source.Value, want.Value, got.Value); err != nil {
		return err
	}
	sameHeader := func(a, b Header) bool {
		return a.Key == b.Key && bytes.Equal(a.Value, b.Value) && (a.Value == nil) == (b.Value == nil)
	}
	switch w := want.Window; {
	case w != nil && got.Key != nil && (w.Start != start || w.End != end):
		return fmt.Errorf("the window is [%d, %d), want [%d, %d)", start, end, w.Start, w.End)
	case want.Timestamp != nil && *want.Timestamp != got.Timestamp:
		return fmt.Errorf("the timestamp is %d, want %d", got.Timestamp, *want.Timestamp)
	case want.Headers != nil && !slices.EqualFunc(*want.Headers, got.Headers, sameHeader):
		return fmt.Errorf("the headers are %q, want %q", got.Headers, *want.Headers)
	}
	return nil
}

func cutWindow(s format.Spec, data []byte) (key []byte, start, end int64) {
	number := func(fromEnd int) int64 { return int64(binary.BigEndian.Uint64(data[len(data)-fromEnd:])) }
	switch {
	case s.Window == format.Session && len(data) >= 16:
		return data[:len(data)-16], number(8), number(16)
	case s.Window != "" && len(data) >= 8:
		return data[:len(data)-8], number(8), number(8) + s.WindowSize
	}
	return data, -1, -1
}

func (r *run) compareSide(what string, side Side, wantText json.RawMessage, data []byte) error {
	want := valueOf(wantText)
	got, err := r.decode(side, data, want)
	if err != nil {
		return fmt.Errorf("the %s %q cannot be decoded: %w", what, data, err)
	}
	c := comparison{protobuf: side.Name == format.Protobuf || side.Name == format.ProtobufNoSR}
	if fmt.Sprint(r.Properties["use.exact.numeric.comparison"]) == "false" {
		c.tolerance = 1e-6
	}
	if !c.same(side.typ(), want, got) {
		return fmt.Errorf("the %s is %s, want %s", what, text(got), text(want))
	}
	return nil
}

func text(v any) []byte {
	out, err := json.Marshal(v)
	if err != nil {
		return fmt.Append(nil, v)
	}
	return out
}

// member returns the member of an object that has a name, if need be in another case.
func member(object map[string]any, name string) (v any, found bool) {
	v, found = object[name]
	if found {
		return v, true
	}
	for key, v := range object {
		if strings.EqualFold(key, name) {
			return v, true
		}
	}
	return nil, false
}

// comparison says which different values count as the same.
type comparison struct {
	// tolerance is how far a DOUBLE may be off. It is 0 unless the case asks for less than all digits.
	tolerance float64
	// protobuf is set for a format that writes BYTES that are NULL exactly as empty ones.
	protobuf bool
}

// same compares an expected value with a decoded one of type t, which is nil if it is unknown.
// The fields of a STRUCT match regardless of case, and a missing one is null.
func (c comparison) same(t *types.Type, want, got any) bool {
	if t == nil {
		t = types.NullType
	}
	switch want := want.(type) {
	case nil:
		return got == nil || c.protobuf && t.Kind == types.Bytes && got == any("")
	case []any:
		got, ok := got.([]any)
		return ok && slices.EqualFunc(want, got, func(w, g any) bool { return c.same(t.Elem, w, g) })
	case map[string]any:
		got, ok := got.(map[string]any)
		return ok && c.sameObject(t, want, got)
	}
	switch got.(type) {
	case nil, []any, map[string]any:
		return false
	}
	w, g := fmt.Sprint(want), fmt.Sprint(got)
	_, wantsNumber := want.(json.Number)
	if w == g || !wantsNumber && !t.Numeric() {
		return w == g
	}
	if t.Kind == types.Double {
		x, errX := strconv.ParseFloat(w, 64)
		y, errY := strconv.ParseFloat(g, 64)
		return errX == nil && errY == nil && (x == y || math.Abs(x-y) <= c.tolerance)
	}
	x, okX := new(big.Rat).SetString(w)
	y, okY := new(big.Rat).SetString(g)
	return okX && okY && x.Cmp(y) == 0
}

func (c comparison) sameObject(t *types.Type, want, got map[string]any) bool {
	if t.Kind == types.Map {
		for key, w := range want {
			if g, found := got[key]; !found || !c.same(t.Elem, w, g) {
				return false
			}
		}
		return len(want) == len(got)
	}
	for name, g := range got {
		if w, _ := member(want, name); !c.same(fieldType(t, name), w, g) {
			return false
		}
	}
	for name, w := range want {
		if _, found := member(got, name); !found && w != nil {
			return false
		}
	}
	return true
}

func fieldType(t *types.Type, name string) *types.Type {
	i := t.FieldIndex(name)
	if i < 0 {
		i = slices.IndexFunc(t.Fields, func(f types.Field) bool { return strings.EqualFold(f.Name, name) })
	}
	if i < 0 {
		return types.NullType
	}
	return t.Fields[i].Type
}

func (r *run) compareSources() error {
	for _, want := range r.Post.Sources {
		i := slices.IndexFunc(r.sources, func(s Source) bool { return s.Name == want.Name })
		if i < 0 {
			return fmt.Errorf("there is no stream or table %s", want.Name)
		}
		got := r.sources[i]
		valueFormat, _ := want.ValueFormat.(string)
		if object, ok := want.ValueFormat.(map[string]any); ok {
			valueFormat, _ = object["format"].(string)
		}
		switch key := want.KeyFormat; {
		case strings.EqualFold(want.Type, "table") != got.Table:
			return fmt.Errorf("%s is not a %s", want.Name, want.Type)
		case want.Schema != "" && canonicalColumns(want.Schema) != canonicalColumns(got.columns()):
			return fmt.Errorf("%s has the columns %s, want %s", want.Name, got.columns(), want.Schema)
		case valueFormat != "" && !strings.EqualFold(valueFormat, string(got.Value.Name)):
			return fmt.Errorf("%s has the value format %s, want %s", want.Name, got.Value.Name, valueFormat)
		case key != nil &&
			(!strings.EqualFold(key.Format, string(got.Key.Name)) ||
				key.WindowType != string(got.Key.Window) || key.WindowSize != got.Key.WindowSize):
			return fmt.Errorf("%s has the key format %+v, want %+v", want.Name, got.Key.Spec, *key)
		}
	}
	return nil
}

// columns returns the source's columns as CREATE lists them.
func (s Source) columns() string {
	var list []string
	for i, columns := range [][]types.Field{s.Key.Columns, s.Value.Columns, s.Headers} {
		for _, c := range columns {
			list = append(list, types.QuoteName(c.Name)+" "+c.Type.String()+[]string{" KEY", "", " HEADERS"}[i])
		}
	}
	return strings.Join(list, ", ")
}

var (
	columnToken = regexp.MustCompile("`(?:``|[^`])*`|(?i:HEADER\\('[^']*'\\))|[\\w@]+|\\S")
	synonyms    = map[string]string{"INT": "INTEGER", "VARCHAR": "STRING"}
)

// canonicalColumns rewrites a list of columns without quotes and synonyms, and with the keys
// first and the headers last.
func canonicalColumns(list string) string {
	var groups [3][]string
	var column []string
	depth := 0
	for _, token := range append(columnToken.FindAllString(list, -1), ",") {
		switch upper := strings.ToUpper(token); {
		case token == "," && len(column) == 0:
		case token == "," && depth == 0:
			group := 1
			if last := column[len(column)-1]; last == "KEY" {
				group = 0
			} else if last == "HEADERS" {
				group = 2
			}
			groups[group], column = append(groups[group], strings.Join(column, " ")), nil
		case token[0] == '`':
			column = append(column, strings.ReplaceAll(token[1:len(token)-1], "``", "`"))
		case strings.HasPrefix(upper, "HEADER("):
			column = append(column, "HEADERS")
		case synonyms[upper] != "" && len(column) > 0:
			column = append(column, synonyms[upper])
		case upper != "PRIMARY":
			column = append(column, upper)
			depth += strings.Count("<(", token) - strings.Count(">)", token)
		}
	}
	return strings.Join(slices.Concat(groups[:]...), ", ")
}
