package plugin

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Type is the type of a setting.
type Type uint8

// The types.
const (
	String Type = iota
	// Password is a string that is masked for users who may not change the connector, and in errors.
	Password
	Boolean
	// Int is a whole number from Setting.Min to Setting.Max.
	Int
	// List is separated by commas.
	List
)

// Support says what a setting does here.
type Support uint8

// The levels of support. A setting that is in no table is refused.
const (
	Supported Support = iota
	// Ignored is a tuning setting. It is accepted with a warning.
	Ignored
	// Refused would change the data. It is accepted only when it is empty, or has its Default or one of
	// its Values, which describe what the connector does anyway.
	Refused
)

// Setting is one row of a table of settings, which gives validation, forms and documentation.
type Setting struct {
	// Name may contain one "*", which stands for any text: "column.mask.with.*.chars".
	Name string
	// Aliases are other names for the same setting.
	Aliases []string
	// Fallback names an older setting, whose value is used if this one has none.
	Fallback string
	Type     Type
	Default  string
	// Suggested is the value with which the console's form for a new connector starts.
	Suggested string
	// Tolerated lists values that cannot change the data. They are accepted with a warning, and mean Default.
	Tolerated []string
	// Verbatim keeps the spaces around a value, as a Password does.
	Verbatim bool
	// Conditional says that the value is not always used, so a placeholder that cannot be resolved is an error
	// only when it is.
	Conditional bool
	// Required refuses an empty value. Common shows an optional setting in the short form too.
	Required, Common bool
	// Values, if not empty, lists the valid values, or the valid items of a List. Case does not matter;
	// a Config has them as they are written here.
	Values []string
	// Min and Max bound an Int. A Max of 0 means no upper bound.
	Min, Max int64
	// Group is the heading under which forms show the setting.
	Group string
	// Doc is one or two sentences in Markdown. For a Refused setting it says what to do instead.
	Doc     string
	Support Support
}

// Problem is a fault in a configuration, or in the outside system. Its message holds no secret.
type Problem struct {
	// Setting names the setting to change. It may be empty.
	Setting string
	Message string
	// Warning means that the connector can run.
	Warning bool
}

// Invalid returns a Problem of a setting.
func Invalid(setting, format string, args ...any) Problem {
	return Problem{Setting: setting, Message: fmt.Sprintf(format, args...)}
}

// Error returns the setting and the message.
func (p Problem) Error() string {
	if p.Setting == "" {
		return p.Message
	}
	return p.Setting + ": " + p.Message
}

// Find returns the row of a table that describes a name, or nil. An exact name wins over a pattern, and
// an earlier pattern over a later one.
func Find(table []Setting, name string) *Setting {
	var matched *Setting
	for i := range table {
		s := &table[i]
		if s.Name == name || slices.Contains(s.Aliases, name) {
			return s
		}
		prefix, suffix, isPattern := strings.Cut(s.Name, "*")
		if rest, ok := strings.CutPrefix(name, prefix); matched == nil && isPattern && ok && strings.HasSuffix(rest, suffix) {
			matched = s
		}
	}
	return matched
}

// normalize returns a value that is not empty as a Config holds it, or why it is invalid.
func (s *Setting) normalize(value string) (string, error) {
	switch s.Type {
	case Boolean:
		return choose([]string{"true", "false"}, value)
	case Int:
		n, err := strconv.ParseInt(value, 10, 64)
		switch {
		case err != nil:
			return "", errors.New("must be a whole number")
		case n < s.Min:
			return "", fmt.Errorf("must be at least %d", s.Min)
		case s.Max != 0 && n > s.Max:
			return "", fmt.Errorf("must be at most %d", s.Max)
		}
		return value, nil
	case List:
		items := splitList(value)
		for i := range items {
			var err error
			if items[i], err = choose(s.Values, items[i]); err != nil {
				return "", err
			}
		}
		return strings.Join(items, ","), nil
	default:
		return choose(s.Values, value)
	}
}

// choose returns the choice that equals value but for case. Without choices, any value is valid.
func choose(choices []string, value string) (string, error) {
	if len(choices) == 0 {
		return value, nil
	}
	if i := slices.IndexFunc(choices, func(c string) bool { return strings.EqualFold(c, value) }); i >= 0 {
		return choices[i], nil
	}
	return "", fmt.Errorf("must be one of: %s", strings.Join(choices, ", "))
}

func splitList(value string) (items []string) {
	for item := range strings.SplitSeq(value, ",") {
		item = strings.TrimSpace(item)
		if item != "" {
			items = append(items, item)
		}
	}
	return items
}
