// Package kafkaconfig describes, validates and changes Kafka-style settings of topics, groups
// and brokers. A list of settings is canonical if it is sorted by name and each value is valid
// and in the normal form of its type.
package kafkaconfig

import (
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"
)

// ErrInvalid is wrapped by every refusal: an unknown setting, a value of the wrong type
// or range, an operation that the setting's type does not have.
var ErrInvalid = errors.New("invalid config")

// Pair is one setting with its value.
type Pair struct{ Name, Value string }

// Op says what a Change does.
type Op uint8

// The operations of Kafka's IncrementalAlterConfigs, with its numbers.
const (
	Set      Op = iota
	Delete      // back to the default
	Append      // add to a list
	Subtract    // take from a list
)

// Change changes one setting.
type Change struct {
	Op          Op
	Name, Value string
}

// Type is the type of a setting, with the numbers of Kafka's
// DescribeConfigs.
type Type int8

// The types that settings have.
const (
	Boolean Type = 1
	String  Type = 2
	Int     Type = 3
	Long    Type = 5
	Double  Type = 6
	List    Type = 7
)

// Def describes a setting.
type Def struct {
	Name    string
	Type    Type
	Default string
	// Synonym is the broker setting that Kafka takes the default from
	// ("log.retention.ms"), "" if there is none.
	Synonym string
	// Honoured says whether Polylog acts on the setting; the others are
	// accepted, kept and reported.
	Honoured bool
	// Doc explains the setting in a sentence or two.
	Doc string

	Min, Max int64                    // bounds of Int and Long, both inclusive
	OneOf    []string                 // the values of String, or the elements of List, if limited
	Refuse   func(value string) error // extra validation of the canonical value
}

// Table is all the settings that one kind of resource has. It never changes.
type Table struct {
	of   string
	defs []Def // sorted by name
}

// NewTable returns the table for one kind of resource. The first argument names that kind in
// error messages. The table retains defs.
func NewTable(of string, defs []Def) *Table {
	slices.SortFunc(defs, func(a, b Def) int { return strings.Compare(a.Name, b.Name) })
	return &Table{of, defs}
}

// All iterates over the settings, sorted by name.
func (t *Table) All() iter.Seq[*Def] {
	return func(yield func(*Def) bool) {
		for i := range t.defs {
			if !yield(&t.defs[i]) {
				return
			}
		}
	}
}

// Lookup returns the setting of this name, nil if there is none.
func (t *Table) Lookup(name string) *Def {
	i, ok := slices.BinarySearchFunc(t.defs, name, func(d Def, name string) int { return strings.Compare(d.Name, name) })
	if !ok {
		return nil
	}
	return &t.defs[i]
}

// Canonical returns value in its stored form: trimmed and normalized for its type. It accepts
// the same spellings as Kafka's parser.
func (d *Def) Canonical(value string) (string, error) {
	if err := d.fits(value); err != nil {
		return "", err
	}
	v, err := d.parse(strings.TrimSpace(value))
	if err == nil && d.Refuse != nil {
		err = d.Refuse(v)
	}
	if err != nil {
		return "", fmt.Errorf("%w: invalid value %q for %s: %w", ErrInvalid, value, d.Name, err)
	}
	return v, nil
}

func (d *Def) fits(value string) error {
	if len(value) > MaxValueLen {
		return fmt.Errorf("%w: the value of %s is longer than %d bytes", ErrInvalid, d.Name, MaxValueLen)
	}
	return nil
}

func (d *Def) parse(v string) (string, error) {
	switch d.Type {
	case Boolean:
		return parseBoolean(v)
	case Int, Long:
		return parseInteger(v, d.Min, d.Max)
	case Double:
		return parseRatio(v)
	case List:
		return parseList(v, d.OneOf)
	default:
		if d.OneOf != nil && !slices.Contains(d.OneOf, v) {
			return "", fmt.Errorf("it must be one of %s", strings.Join(d.OneOf, ", "))
		}
		return v, nil
	}
}

func parseBoolean(v string) (string, error) {
	switch {
	case strings.EqualFold(v, "true"):
		return "true", nil
	case strings.EqualFold(v, "false"):
		return "false", nil
	}
	return "", fmt.Errorf("it must be true or false")
}

func parseInteger(v string, lowest, highest int64) (string, error) {
	n, err := strconv.ParseInt(v, 10, 64)
	if err != nil {
		return "", fmt.Errorf("it is not a number of this type")
	}
	if n < lowest || n > highest {
		return "", fmt.Errorf("it must be between %d and %d", lowest, highest)
	}
	return strconv.FormatInt(n, 10), nil
}

// parseRatio parses a number between 0 and 1, the range of all settings of type Double.
func parseRatio(v string) (string, error) {
	f, err := strconv.ParseFloat(v, 64)
	if err != nil || math.IsNaN(f) || f < 0 || f > 1 {
		return "", fmt.Errorf("it must be a number between 0 and 1")
	}
	return strconv.FormatFloat(f, 'f', -1, 64), nil
}

// parseList parses a comma-separated list and rejects duplicate elements (KIP-1161).
func parseList(v string, oneOf []string) (string, error) {
	list := SplitList(v)
	for i, e := range list {
		if oneOf != nil && !slices.Contains(oneOf, e) {
			return "", fmt.Errorf("its elements must be of %s", strings.Join(oneOf, ", "))
		}
		if e == "" || slices.Contains(list[:i], e) {
			return "", fmt.Errorf("its elements must not be empty or repeated")
		}
	}
	return strings.Join(list, ","), nil
}

// SplitList returns the elements of a value of type List.
func SplitList(v string) []string {
	if v == "" {
		return nil
	}
	list := strings.Split(v, ",")
	for i := range list {
		list[i] = strings.TrimSpace(list[i])
	}
	return list
}

// Canonical returns config validated, in canonical form and sorted by
// name.
func (t *Table) Canonical(config []Pair) ([]Pair, error) {
	if len(config) > MaxCount {
		return nil, fmt.Errorf("%w: more than %d settings", ErrInvalid, MaxCount)
	}
	out := make([]Pair, 0, len(config))
	for _, c := range config {
		d := t.Lookup(c.Name)
		if d == nil {
			return nil, t.unknown(c.Name)
		}
		v, err := d.Canonical(c.Value)
		if err != nil {
			return nil, err
		}
		i, found := find(out, c.Name)
		if found {
			return nil, fmt.Errorf("%w: %s is given twice", ErrInvalid, c.Name)
		}
		out = slices.Insert(out, i, Pair{c.Name, v})
	}
	return out, nil
}

// Alter returns a copy of the canonical list config with the changes applied. A List setting
// that config lacks starts from its inherited value.
func (t *Table) Alter(config, inherited []Pair, replace bool, changes []Change) ([]Pair, error) {
	if len(changes) > MaxCount {
		return nil, fmt.Errorf("%w: more than %d changes", ErrInvalid, MaxCount)
	}
	out := slices.Clone(config)
	if replace {
		out = nil
	}
	for i, ch := range changes {
		if slices.ContainsFunc(changes[:i], func(o Change) bool { return o.Name == ch.Name }) {
			return nil, fmt.Errorf("%w: %s is changed twice", ErrInvalid, ch.Name)
		}
		var err error
		if out, err = t.change(out, inherited, ch); err != nil {
			return nil, err
		}
	}
	return out, nil
}

func (t *Table) change(config, inherited []Pair, ch Change) ([]Pair, error) {
	d := t.Lookup(ch.Name)
	if d == nil {
		return nil, t.unknown(ch.Name)
	}
	if err := d.fits(ch.Value); err != nil {
		return nil, err
	}
	i, found := find(config, ch.Name)
	value := ch.Value
	switch ch.Op {
	case Set:
	case Delete:
		if found {
			config = slices.Delete(config, i, i+1)
		}
		return config, nil
	case Append, Subtract:
		if d.Type != List {
			return nil, fmt.Errorf("%w: %s is not a list, so nothing can be appended or subtracted", ErrInvalid, ch.Name)
		}
		present, ok := Get(Overlay(config, inherited), ch.Name)
		if !ok {
			present = d.Default
		}
		value = changeList(present, ch.Value, ch.Op == Append)
	default:
		return nil, fmt.Errorf("%w: unknown operation %d on %s", ErrInvalid, ch.Op, ch.Name)
	}
	v, err := d.Canonical(value)
	if err != nil {
		return nil, err
	}
	if found {
		config[i].Value = v
		return config, nil
	}
	return slices.Insert(config, i, Pair{ch.Name, v}), nil
}

// changeList adds the elements of delta to a comma-separated list, or removes them from it.
func changeList(present, delta string, add bool) string {
	list := SplitList(present)
	for _, e := range SplitList(delta) {
		switch i := slices.Index(list, e); {
		case add && i < 0:
			list = append(list, e)
		case !add && i >= 0:
			list = slices.Delete(list, i, i+1)
		}
	}
	return strings.Join(list, ",")
}

// Get returns the value that a canonical list has for a setting.
func Get(config []Pair, name string) (value string, ok bool) {
	if i, ok := find(config, name); ok {
		return config[i].Value, true
	}
	return "", false
}

// Overlay merges two canonical lists. If both have a setting, the value in the first list is
// used. The result may alias the first list.
func Overlay(own, inherited []Pair) []Pair {
	for _, p := range inherited {
		if i, ok := find(own, p.Name); !ok {
			own = slices.Insert(slices.Clip(own), i, p)
		}
	}
	return own
}

func find(config []Pair, name string) (int, bool) {
	return slices.BinarySearchFunc(config, name, func(c Pair, name string) int {
		return strings.Compare(c.Name, name)
	})
}

func (t *Table) unknown(name string) error {
	if len(name) > MaxNameLen {
		name = name[:MaxNameLen]
	}
	return fmt.Errorf("%w: unknown %s config name %q", ErrInvalid, t.of, name)
}
