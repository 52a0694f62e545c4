package filter

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/convert"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
)

// Set is the filters of one link. The zero Set matches every message. It is not safe for concurrent
// use.
type Set struct {
	// Clock gives the time of UTC(); nil means the machine's clock.
	Clock clock.Clock

	filters   []expression
	types     []wire.Descriptor // of the filters
	names     map[string]int    // the variables of application properties
	variables []value
}

// expression evaluates a part of a filter on the Set's variables.
type expression func(*Set) value

// The variables start with the fields of the properties section, and continue with these.
const (
	priorityVariable = convert.PropertyFields + iota
	firstNamedVariable
)

// defaultPriority is that of a message whose header has none (AMQP 1.0 §3.2.1).
const defaultPriority = 4

// Add adds one value of a source's filter map, and keeps no reference to it. known is false for
// other types of filter. After an error the Set matches as before. As in RabbitMQ, a Set has either
// a SQL filter, or at most one property filter for each section.
func (s *Set) Add(described wire.Value) (known bool, err error) {
	d, v := described.Described()
	var filter expression
	switch {
	case d != wire.DescSQLFilter && d != wire.DescPropertiesFilter && d != wire.DescApplicationPropertiesFilter:
		return false, nil
	case slices.Contains(s.types, d), !s.Empty() && (d == wire.DescSQLFilter || s.types[0] == wire.DescSQLFilter):
		err = errors.New("a link takes either one SQL filter, or one property filter for each section")
	case d == wire.DescSQLFilter:
		filter, err = s.compileSQL(v)
	default:
		filter, err = s.compileFields(d, v.Clone())
	}
	if err != nil {
		return true, fmt.Errorf("invalid %v: %w", d, err)
	}
	s.filters, s.types = append(s.filters, filter), append(s.types, d)
	return true, nil
}

// Empty reports whether the Set has no filter.
func (s *Set) Empty() bool { return len(s.filters) == 0 }

// Match reports whether a message passes all filters. head is the first result of
// convert.Encoder.Encode.
func (s *Set) Match(head []byte) bool {
	if s.Empty() {
		return true
	}
	sections, err := convert.SplitHead(head)
	if err != nil {
		return false
	}
	s.load(&sections)
	defer clear(s.variables)
	for _, filter := range s.filters {
		if !filter(s).is(true) {
			return false
		}
	}
	return true
}

// load sets the variables, which are null between messages.
func (s *Set) load(m *convert.Sections) {
	if n := firstNamedVariable + len(s.names); len(s.variables) < n {
		s.variables = make([]value, n)
	}
	var fields [convert.PropertyFields]wire.Value
	m.Properties.Fields(fields[:])
	for i := range min(len(fields), m.Properties.Len()) {
		s.variables[i] = valueOf(fields[i])
	}
	m.Header.Fields(fields[:convert.HeaderFields])
	priority, ok := fields[convert.Priority].Int()
	if !ok {
		priority = defaultPriority
	}
	s.variables[priorityVariable] = signed(priority)
	for key, v := range m.ApplicationProperties.Entries() {
		if name, ok := key.Text(); ok {
			if i, ok := s.names[string(name)]; ok {
				s.variables[i] = valueOf(v)
			}
		}
	}
}

// named returns the variable of an application property.
func (s *Set) named(name string) int {
	if s.names == nil {
		s.names = map[string]int{}
	}
	i, ok := s.names[name]
	if !ok {
		i = firstNamedVariable + len(s.names)
		s.names[name] = i
	}
	return i
}

// property is a field of the properties section, with the types that it may have.
type property struct {
	variable int
	kinds    []wire.Kind
}

var (
	idKinds    = []wire.Kind{wire.KindUlong, wire.KindUUID, wire.KindBinary, wire.KindString}
	properties = map[string]property{
		"message-id":           {convert.MessageID, idKinds},
		"user-id":              {convert.UserID, []wire.Kind{wire.KindBinary}},
		"to":                   {convert.To, []wire.Kind{wire.KindString}},
		"subject":              {convert.Subject, []wire.Kind{wire.KindString}},
		"reply-to":             {convert.ReplyTo, []wire.Kind{wire.KindString}},
		"correlation-id":       {convert.CorrelationID, idKinds},
		"content-type":         {convert.ContentType, []wire.Kind{wire.KindSymbol}},
		"content-encoding":     {convert.ContentEncoding, []wire.Kind{wire.KindSymbol}},
		"absolute-expiry-time": {convert.AbsoluteExpiryTime, []wire.Kind{wire.KindTimestamp}},
		"creation-time":        {convert.CreationTime, []wire.Kind{wire.KindTimestamp}},
		"group-id":             {convert.GroupID, []wire.Kind{wire.KindString}},
		"group-sequence":       {convert.GroupSequence, []wire.Kind{wire.KindUint}},
		"reply-to-group-id":    {convert.ReplyToGroupID, []wire.Kind{wire.KindString}},
	}
)

// compileFields compiles a property filter, all of whose entries must match.
func (s *Set) compileFields(d wire.Descriptor, fields wire.Value) (expression, error) {
	if fields.Kind() != wire.KindMap || fields.Len() == 0 || fields.Len() > maxFields {
		return nil, fmt.Errorf("expected a map of 1 to %d fields", maxFields)
	}
	all := constant(boolean(true))
	for key, reference := range fields.Entries() {
		p := properties[string(key.Bytes())]
		if d == wire.DescApplicationPropertiesFilter && key.Kind() == wire.KindString {
			p.variable = s.named(string(key.Bytes()))
		} else if d != wire.DescPropertiesFilter || key.Kind() != wire.KindSymbol || !slices.Contains(p.kinds, reference.Kind()) {
			return nil, fmt.Errorf("the field %.64q is unknown, or its name or value has the wrong type", key.Bytes())
		}
		matches := matcher(reference)
		if matches == nil {
			return nil, fmt.Errorf("the value of %.64q starts with &, but not with &p:, &s: or &&", key.Bytes())
		}
		all = connective(false, all, func(s *Set) value { return boolean(matches(s.variables[p.variable])) })
	}
	return all, nil
}

// matcher returns the test for a value of a property filter, or nil if its modifier is unknown.
func matcher(reference wire.Value) func(value) bool {
	want := valueOf(reference)
	switch s := want.bytes; {
	case reference.IsNull():
		return func(v value) bool { return v.kind != kindNull }
	case reference.Kind() != wire.KindString || !bytes.HasPrefix(s, []byte("&")):
	case bytes.HasPrefix(s, []byte("&p:")):
		return func(v value) bool { return v.kind == kindBytes && bytes.HasPrefix(v.bytes, s[3:]) }
	case bytes.HasPrefix(s, []byte("&s:")):
		return func(v value) bool { return v.kind == kindBytes && bytes.HasSuffix(v.bytes, s[3:]) }
	case bytes.HasPrefix(s, []byte("&&")):
		want.bytes = s[1:]
	default:
		return nil
	}
	return want.equals
}
