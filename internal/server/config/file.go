package config

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/polylog-mq/polylog/internal/lib/textfile"
)

// maxDepth bounds the nesting of sections. Settings need two levels; the limit stops recursive
// YAML aliases.
const maxDepth = 4

// fromFile takes the settings of a YAML file, whose keys may be nested, dotted or
// both.
func (l *Loaded) fromFile(path string) error {
	text, err := textfile.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%s: no such file; --%s and %s name the configuration file", path, flagFile, envFile)
	}
	if err != nil {
		return fmt.Errorf("reading the configuration: %w", err)
	}
	var root yaml.Node
	f := yamlFile{path: path, seen: map[string]*yaml.Node{}}
	if err := yaml.Unmarshal(text, &root); err != nil {
		return f.wrong(err)
	}
	if len(root.Content) > 0 { // the file is neither empty nor only comments
		if err := f.section("", root.Content[0], 0); err != nil {
			return err
		}
	}
	return l.take(f.values)
}

// yamlFile gathers the values that a file gives.
type yamlFile struct {
	path   string
	values []given
	seen   map[string]*yaml.Node // the value of each key
}

// section reads the YAML node under a key. The key "" stands for the whole file.
func (f *yamlFile) section(key string, n *yaml.Node, depth int) error {
	for n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if depth > maxDepth {
		return f.wrong(fmt.Errorf("line %d: %s is nested too deeply", n.Line, key))
	}
	if key != "" && n.Kind != yaml.MappingNode {
		return f.value(key, n)
	}
	dropRepeats(key, n)
	var below map[string]yaml.Node // the library resolves merges (<<) and refuses a key that is there twice
	if err := n.Decode(&below); err != nil {
		return f.wrong(err)
	}
	for name, child := range below {
		full := name
		if key != "" {
			full = key + "." + name
		}
		if err := f.section(full, &child, depth+1); err != nil {
			return err
		}
	}
	return nil
}

// dropRepeats removes the entries of a mapping that repeat an earlier key with the same value.
func dropRepeats(section string, n *yaml.Node) {
	if n.Kind != yaml.MappingNode {
		return
	}
	seen := map[string]*yaml.Node{}
	kept := n.Content[:0]
	for pair := range slices.Chunk(n.Content, 2) {
		key, value := pair[0], pair[1]
		if first := seen[key.Value]; first == nil || !sameValue(strings.TrimPrefix(section+"."+key.Value, "."), first, value) {
			seen[key.Value] = value
			kept = append(kept, key, value)
		}
	}
	n.Content = kept
}

// sameValue reports whether two scalars give a setting the same value, as 1h and 60m do.
func sameValue(key string, a, b *yaml.Node) bool {
	if a.Kind != yaml.ScalarNode || b.Kind != yaml.ScalarNode {
		return false
	}
	s := find(key)
	if a.Value == b.Value || s == nil {
		return a.Value == b.Value
	}
	x, y := s.field(new(Config)), s.field(new(Config))
	return store(x, a.Value) == nil && store(y, b.Value) == nil && load(x) == load(y)
}

// value reads the value of one key.
func (f *yamlFile) value(key string, n *yaml.Node) error {
	var value any
	if err := n.Decode(&value); err != nil {
		return f.wrong(err)
	}
	if value == nil && isSection(key) { // the section contains only comments
		return nil
	}
	if first := f.seen[key]; first != nil {
		if sameValue(key, first, n) {
			return nil
		}
		return f.wrong(fmt.Errorf("line %d: %s has another value in line %d", max(first.Line, n.Line), key, min(first.Line, n.Line)))
	}
	f.seen[key] = n
	if value != nil && isText(key) {
		value = n.Value // 4.10 is a version, not the number 4.1
	}
	origin := "file " + f.path
	f.values = append(f.values, given{key, value, origin, fmt.Sprintf("%s, line %d", origin, n.Line)})
	return nil
}

// wrong adds the file and line to an error. The YAML library omits the line number for line 1.
func (f *yamlFile) wrong(err error) error {
	what := strings.TrimPrefix(strings.TrimPrefix(err.Error(), "yaml: "), "unmarshal errors:\n  ")
	if !strings.HasPrefix(what, "line ") {
		what = "line 1: " + what
	}
	if strings.Contains(what, "cannot start any token") {
		what += "; indent with spaces, not tabs, and quote a value that starts with @, % or `"
	}
	return fmt.Errorf("file %s, %s", f.path, what)
}

// isSection reports whether there are settings whose keys begin with key and a dot.
func isSection(key string) bool {
	return slices.ContainsFunc(settings, func(s setting) bool { return strings.HasPrefix(s.key, key+".") })
}

// isText reports whether a setting is a string, whose value is taken exactly as written.
func isText(key string) bool {
	s := find(key)
	if s == nil {
		return false
	}
	_, text := s.field(new(Config)).(*string)
	return text
}
