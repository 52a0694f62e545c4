package format

import (
	"bytes"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/jsonscan"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// JSONSample infers columns from records' values, without keeping the values. The zero value is empty.
type JSONSample struct {
	root   sampled
	values int
	// used counts the fields and elements against maxInferredTypes.
	used int
	// skipped is set once a value was not an object, and truncated once a field found no room.
	skipped, truncated bool
	name               []byte
}

// Inferred is what a JSONSample has found.
type Inferred struct {
	// Columns are named in upper case. Whole numbers are BIGINT, other numbers DOUBLE, and a field that
	// is always null is STRING. A field has the type of all but a Rare part of its values, or else is STRING.
	Columns []types.Field
	// Mixed names the fields that are STRING because their values have several types.
	Mixed []string
	// Lossy means that the columns cannot hold all of the sample. Truncated means that fields have no column.
	Lossy, Truncated bool
}

// Rare reports whether a part of a sample is too small to decide a column's type. One stray text must
// not turn a column of numbers into one that cannot be summed.
func Rare(part, all int) bool { return part*rareOneIn < all }

// Add adds a value, which need not be JSON.
func (j *JSONSample) Add(data []byte) {
	j.values++
	if j.values == earlyValues {
		j.used = max(j.used, maxInferredTypes-maxLateTypes)
	}
	_, data, _ = schema.CutID(data)
	data = bytes.TrimPrefix(data, []byte("\uFEFF"))
	if c, pos := jsonscan.Peek(data, 0); c == '{' && checkEnd(data, jsonscan.Value(data, pos, 0)) == nil {
		j.add(&j.root, data, pos)
	} else {
		j.skipped = true
	}
}

// Infer returns the columns for the values so far.
func (j *JSONSample) Infer() Inferred {
	in := Inferred{Lossy: j.skipped || j.truncated, Truncated: j.truncated}
	in.Columns = in.fieldsOf(&j.root)
	return in
}

// The types of JSON's values other than null.
const (
	jsonText = iota
	jsonNumber
	jsonBoolean
	jsonArray
	jsonStruct
	jsonTypes
)

// sampled is what the values have shown at one place.
type sampled struct {
	counts [jsonTypes]int
	// fraction is set by a number that is no BIGINT, and long by one that a DOUBLE would round.
	fraction, long bool
	element        *sampled
	names          []string
	fields         map[string]*sampled
}

// add adds the value at pos of valid JSON to s, unless that is nil, and returns the value's end.
func (j *JSONSample) add(s *sampled, data []byte, pos int) int {
	c, pos := jsonscan.Peek(data, pos)
	var more bool
	switch {
	case s == nil:
		j.truncated = true
	case c == '{':
		s.counts[jsonStruct]++
		for pos, more = jsonscan.Enter(data, pos, '}'); more; pos, more = jsonscan.Advance(data, pos, '}') {
			end, nameEnd, _ := jsonscan.Key(data, pos)
			j.name = jsonscan.AppendUnescaped(j.name[:0], data[pos+1:nameEnd])
			pos = j.add(j.field(s, bytes.ToUpper(j.name)), data, end)
		}
		return pos
	case c == '[':
		s.counts[jsonArray]++
		if s.element == nil && j.used < maxInferredTypes {
			s.element = new(sampled)
			j.used++
		}
		for pos, more = jsonscan.Enter(data, pos, ']'); more; pos, more = jsonscan.Advance(data, pos, ']') {
			pos = j.add(s.element, data, pos)
		}
		return pos
	case c == '"':
		s.counts[jsonText]++
	case c == 't' || c == 'f':
		s.counts[jsonBoolean]++
	case c != 'n':
		end := jsonscan.Value(data, pos, 0)
		s.addNumber(data[pos:end])
		return end
	}
	return jsonscan.Value(data, pos, 0)
}

func (s *sampled) addNumber(text []byte) {
	_, whole := parseInteger(text)
	double := numberFits(types.Double, text)
	if !whole && !double { // only a STRING keeps its digits
		s.counts[jsonText]++
		return
	}
	s.counts[jsonNumber]++
	s.fraction, s.long = s.fraction || !whole, s.long || !double
}

// field returns a field of s, or nil if it cannot have a column.
func (j *JSONSample) field(s *sampled, name []byte) *sampled {
	const bytesPerType = 100 // a long name counts as several, which bounds the sample's memory
	f, cost := s.fields[string(name)], 1+len(name)/bytesPerType
	if f != nil || len(name) == 0 || j.used+cost > maxInferredTypes {
		return f
	}
	if s.fields == nil {
		s.fields = map[string]*sampled{}
	}
	f, text := new(sampled), string(name)
	s.fields[text], s.names, j.used = f, append(s.names, text), j.used+cost
	return f
}

func (in *Inferred) fieldsOf(s *sampled) (fields []types.Field) {
	for _, name := range s.names {
		fields = append(fields, types.Field{Name: name, Type: in.typeOf(name, s.fields[name])})
	}
	return fields
}

func (in *Inferred) typeOf(name string, s *sampled) *types.Type {
	if s == nil {
		return types.StringType
	}
	all, most := 0, slices.Max(s.counts[:])
	for _, n := range s.counts {
		all += n
	}
	usual := slices.Index(s.counts[:], most)
	if most < all && !Rare(all-most, all) {
		in.Mixed, usual = append(in.Mixed, name), jsonText
	}
	if usual == jsonText || usual == jsonStruct && len(s.names) == 0 {
		return types.StringType
	}
	in.Lossy = in.Lossy || most < all || s.fraction && s.long
	switch {
	case usual == jsonArray:
		return types.ArrayOf(in.typeOf(name, s.element))
	case usual == jsonStruct:
		return types.StructOf(in.fieldsOf(s)...)
	case usual == jsonBoolean:
		return types.BooleanType
	case s.fraction:
		return types.DoubleType
	}
	return types.BigIntType
}
