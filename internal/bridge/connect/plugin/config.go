package plugin

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// Config is a checked configuration, with placeholders such as ${env:NAME} resolved. Its values do not
// change, and it may be used concurrently. Its methods take a setting's main name and return the default
// if the setting is absent or empty. They panic for a name that the table lacks.
//
// A Config records which settings were read, and validation warns of the others. So a class reads a
// setting only where it applies it, in New or at the latest in Validate.
type Config struct {
	table  []Setting
	values map[string]string
	// read has an entry for each key of values.
	read map[string]*atomic.Bool
}

// Parse checks values against a table. The Config is usable if all problems are warnings. No message
// quotes a value, since any value may come from a secret.
func Parse(table []Setting, values map[string]string) (*Config, []Problem) {
	c := &Config{table: table, values: map[string]string{}, read: map[string]*atomic.Bool{}}
	var problems []Problem
	values = maps.Clone(values)
	for i := range table {
		if s := &table[i]; s.Fallback != "" && values[s.Name] == "" && values[s.Fallback] != "" {
			values[s.Name] = values[s.Fallback]
			delete(values, s.Fallback)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if p := c.set(name, values[name]); p.Message != "" {
			problems = append(problems, p)
		}
	}
	for i := range table {
		s := &table[i]
		faulty := func(p Problem) bool { return Find(table, p.Setting) == s }
		if s.Required && c.values[s.Name]+s.Default == "" && !slices.ContainsFunc(problems, faulty) {
			problems = append(problems, Invalid(s.Name, "is required"))
		}
	}
	return c, problems
}

// set stores one value, or returns a problem with a message.
func (c *Config) set(name, value string) Problem {
	s := Find(c.table, name)
	if s == nil {
		return Invalid(name, "is not a setting that Polylog knows, and might change the data: check its spelling, or remove it")
	}
	if s.Type != Password && !s.Verbatim {
		value = strings.TrimSpace(value)
	}
	switch {
	case value == "":
	case s.Support == Ignored:
		return Problem{Setting: name, Message: strings.TrimSpace("has no effect in Polylog. " + s.Doc), Warning: true}
	case slices.Contains(s.Tolerated, value):
		return Problem{Setting: name, Message: "has no effect in Polylog, which uses " + s.Default, Warning: true}
	case s.Support == Refused:
		if _, err := choose(append([]string{s.Default}, s.Values...), value); err != nil {
			return Invalid(name, "%s", strings.TrimSpace("is not supported, and ignoring it would change the data. "+s.Doc))
		}
	default:
		var err error
		if value, err = s.normalize(value); err != nil {
			return Invalid(name, "%v", err)
		}
	}
	key := name
	if slices.Contains(s.Aliases, name) {
		key = s.Name
	}
	if old := c.values[key]; old == "" {
		c.values[key], c.read[key] = value, new(atomic.Bool)
	} else if value != "" && value != old {
		return Invalid(name, "is given under two names with different values: keep only %s", s.Name)
	}
	return Problem{}
}

// Has reports whether a setting was given, even if it is empty.
func (c *Config) Has(name string) bool {
	_, given := c.values[name]
	return given
}

// IsEmpty reports whether a setting was given with an empty value.
func (c *Config) IsEmpty(name string) bool { return c.Has(name) && c.values[name] == "" }

// String returns a setting of any type.
func (c *Config) String(name string) string {
	if value := c.values[name]; value != "" {
		c.read[name].Store(true)
		return value
	}
	s := Find(c.table, name)
	if s == nil {
		panic("the table of settings lacks " + name)
	}
	return s.Default
}

// Bool returns a Boolean.
func (c *Config) Bool(name string) bool { return c.String(name) == "true" }

// Int returns an Int, and 0 if it has neither a value nor a default.
func (c *Config) Int(name string) int64 {
	n, _ := strconv.ParseInt(c.String(name), 10, 64)
	return n
}

// Millis returns an Int that counts milliseconds. It is capped at a hundred years.
func (c *Config) Millis(name string) time.Duration {
	const century = 100 * 365 * 24 * 3600 * 1000
	return time.Duration(max(min(c.Int(name), century), -century)) * time.Millisecond
}

// List returns the items of a List, without spaces around them.
func (c *Config) List(name string) []string { return splitList(c.String(name)) }

// Matching returns the given settings that a name with "*" describes, by their full names.
func (c *Config) Matching(pattern string) map[string]string {
	matching := map[string]string{}
	for name, value := range c.values {
		if Find(c.table, name).Name == pattern {
			c.read[name].Store(true)
			matching[name] = value
		}
	}
	return matching
}

// Unread returns, in order, the supported settings that differ from their defaults and have not been read.
func (c *Config) Unread() (names []string) {
	for _, name := range slices.Sorted(maps.Keys(c.values)) {
		if s, value := Find(c.table, name), c.values[name]; s.Support == Supported && value != "" && value != s.Default && !c.read[name].Load() {
			names = append(names, name)
		}
	}
	return names
}
