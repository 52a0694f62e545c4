package subject

import (
	"bytes"
	"crypto/md5"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/script"
)

// world is a state under test with its checkpoint.
type world struct {
	t     *testing.T
	state *State
	pages map[string][]byte
}

func newWorld(t *testing.T) *world { return &world{t, New(), map[string][]byte{}} }

// apply encodes, decodes and applies a command.
func (w *world) apply(cmd *Command) (Result, error) {
	decoded, err := DecodeCommand(cmd.AppendTo(nil))
	if err != nil || !reflect.DeepEqual(decoded, cmd) {
		w.t.Fatalf("%+v is read back as %+v: %v", cmd, decoded, err)
	}
	before := w.state.Snapshot()
	dump := before.Dump()
	result, err := w.state.Apply(decoded)
	if before.Dump() != dump || err != nil && w.state.Snapshot() != before {
		w.t.Fatal("the command has changed an older snapshot, or was refused after changing the state")
	}
	return result, err
}

// restart replaces the state with one that is restored from a checkpoint.
func (w *world) restart() {
	w.state.Freeze()
	w.state.EncodePages(func(key, value []byte) {
		w.pages[string(key)] = bytes.Clone(value)
		if value == nil {
			delete(w.pages, string(key))
		}
	}, func() bool { return true })
	restored := New()
	for key, value := range w.pages {
		if err := restored.RestorePage([]byte(key), value); err != nil {
			w.t.Fatal(err)
		}
	}
	if err := restored.Restored(); err != nil {
		w.t.Fatal(err)
	}
	if before, after := w.state.Snapshot().Dump(), restored.Snapshot().Dump(); before != after {
		w.t.Fatalf("before a restart:\n%safter:\n%s", before, after)
	}
	w.state = restored
}

func contentOf(text string) *Content {
	sum := sha256.Sum256([]byte(text))
	return &Content{Format: "AVRO", Compressed: text, Hash: sum, NormalHash: sum, GUID: md5.Sum([]byte(text))}
}

// commandOf parses "VERB SUBJECT ARGUMENTS". The subject ":" stands for the global settings.
func commandOf(c *script.Command) *Command {
	pair := func(key string) (string, int) {
		name, digits, _ := strings.Cut(c.Named[key], ":")
		n, _ := strconv.Atoi(digits)
		return name, n
	}
	cmd := &Command{Tenant: c.Named["tenant"], Name: ParseName(strings.TrimSuffix(c.Args[0], ":"), "")}
	if name, revision := pair("read"); name != "" {
		cmd.Reads = []Read{{Name{Subject: name}, uint64(revision)}}
	}
	switch c.Name {
	case "register":
		content := contentOf(c.Args[1])
		content.GUID = contentOf(c.Str("guid", c.Args[1])).GUID
		if name, version := pair("ref"); name != "" {
			content.References = []Reference{{"import", name, int32(version)}}
		}
		cmd.Change = &Register{content, int32(c.Int("id", 0)), int32(c.Int("version", 0)), false}
	case "delete":
		version, _ := strconv.Atoi(append(c.Args, "")[1])
		cmd.Change = &Delete{int32(version), slices.Contains(c.Args, "permanent")}
	case "config":
		cmd.Change = &SetConfig{c.Args[1]}
	case "mode":
		cmd.Change = &SetMode{Mode(c.Args[1]), slices.Contains(c.Args, "force")}
	}
	return cmd
}

func (w *world) run(c *script.Command) string {
	switch c.Name {
	case "dump":
		return w.state.Snapshot().Dump()
	case "drop-tenant":
		w.state.TenantGone(c.Args[0])
		return "ok\n"
	}
	switch result, err := w.apply(commandOf(c)); {
	case err != nil:
		return err.Error() + "\n"
	case result.Schema != nil:
		return fmt.Sprintf("id %d, version %d\n", result.Schema.ID, result.Versions[0])
	case result.Versions != nil:
		return fmt.Sprintf("deleted %v\n", result.Versions)
	}
	return "ok\n"
}

// TestScripts runs each script on two states, one of which restarts after every command.
func TestScripts(t *testing.T) {
	script.Run(t, "testdata/*.txt", func(t *testing.T) func(*script.Command) string {
		steady, restarting := newWorld(t), newWorld(t)
		return func(c *script.Command) string {
			out := steady.run(c)
			if other := restarting.run(c); other != out {
				t.Fatalf("%s gives %s, but after restarts %s", c.Text, out, other)
			}
			restarting.restart()
			return out
		}
	})
}

// examples has a command of each kind.
func examples() []*Command {
	name := Name{"c", "s"}
	content := func(n byte, refs ...Reference) *Content {
		return &Content{
			Format:     "AVRO",
			Compressed: "z",
			Metadata:   "m",
			RuleSet:    "r",
			References: refs,
			Hash:       Hash{n},
			NormalHash: Hash{n, n},
			GUID:       GUID{n},
		}
	}
	return []*Command{
		{"t", name, nil, &SetMode{Import, true}},
		{"t", name, []Read{{name, 1}}, &SetConfig{"{}"}},
		{"t", name, nil, &Register{content(1), 7, 1, false}},
		{"t", name, nil, &Register{content(2, Reference{"n", "s", 1}), 8, 2, true}},
		{"t", name, nil, &Delete{Latest, false}},
	}
}

// TestFormat keeps the encodings equal to the examples in their specification.
func TestFormat(t *testing.T) {
	w, out := newWorld(t), "```\n"
	for _, cmd := range examples() {
		if _, err := w.apply(cmd); err != nil {
			t.Fatal(err)
		}
		out += fmt.Sprintf("%s\n  %x\n", strings.TrimPrefix(fmt.Sprintf("%T", cmd.Change), "*subject."), cmd.AppendTo(nil))
	}
	w.restart()
	for _, key := range slices.Sorted(maps.Keys(w.pages)) {
		out += fmt.Sprintf("page %x\n  %x\n", key, w.pages[key])
	}
	script.Section(t, "../../../docs/format/subject.md", "example", out+"```\n")
}

func TestFullRegistryOnlyShrinks(t *testing.T) {
	s := New()
	large := strings.Repeat("x", MaxBytes/2)
	register := func(tenant string) error {
		c := contentOf(tenant)
		c.Compressed = large
		_, err := s.Apply(&Command{Tenant: tenant, Name: Name{Subject: "s"}, Change: &Register{Content: c}})
		return err
	}
	if err := errors.Join(register("a"), register("b")); err != nil {
		t.Fatal(err)
	}
	if err := register("c"); !errors.Is(err, ErrFull) {
		t.Errorf("beyond the limit: %v", err)
	}
	for _, permanent := range []bool{false, true} {
		if _, err := s.Apply(&Command{Tenant: "a", Name: Name{Subject: "s"}, Change: &Delete{Permanent: permanent}}); err != nil {
			t.Fatal(err)
		}
	}
	if err := register("c"); err != nil {
		t.Errorf("after a delete: %v", err)
	}
}

// Arbitrary commands and pages are refused, or leave a state that survives a restart.
func FuzzDecode(f *testing.F) {
	for _, cmd := range examples() {
		f.Add(cmd.AppendTo(nil), []byte{pageVersion, 1})
	}
	f.Fuzz(func(t *testing.T, command, page []byte) {
		if cmd, err := DecodeCommand(command); err == nil {
			w := newWorld(t)
			for _, cmd := range append(examples(), cmd) {
				_, _ = w.apply(cmd)
			}
			w.restart()
		}
		if s := New(); s.RestorePage(command, page) == nil {
			_ = s.Restored()
		}
	})
}
