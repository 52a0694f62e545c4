package relation

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/script"
)

// encodePages returns the pages that have changed, sorted, and passes each to restore.
func encodePages(t *testing.T, s *State, restore func(key, value []byte) error) string {
	var lines []string
	s.Freeze()
	s.EncodePages(func(key, value []byte) {
		if err := restore(key, value); err != nil {
			t.Error(err)
		}
		lines = append(lines, fmt.Sprintf("%x: %x", key, value))
	}, func() bool { return true })
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func TestFormat(t *testing.T) {
	changes := map[string]*Change{
		"put": {Tenant: "shop", Put: []Relation{
			{Name: "s", Kind: Stream, Owner: "ann", Definition: []byte("one")},
			{Name: "t", Kind: Table, Owner: "bob", OwnerDeleted: true, Topic: "u", Definition: []byte("two")},
			{Name: "s", Kind: Type, Definition: []byte("three")},
		}},
		"drop": {Tenant: "shop", Revision: 1, Drop: []Key{{true, "s"}, {false, "t"}}},
	}
	script.Run(t, "testdata/format.txt", func(t *testing.T) func(*script.Command) string {
		s := New()
		return func(c *script.Command) string {
			if c.Name == "pages" {
				restored := New()
				pages := encodePages(t, s, restored.RestorePage)
				if got, want := restored.Snapshot().Dump(), s.Snapshot().Dump(); got != want {
					t.Errorf("restored:\n%s\nwant:\n%s", got, want)
				}
				return pages
			}
			logged := AppendChange(nil, changes[c.Name], []byte("job"))
			change, job, err := DecodeChange(logged)
			if err == nil {
				err = s.Check(change)
			}
			if err != nil || string(job) != "job" || !reflect.DeepEqual(change, changes[c.Name]) {
				t.Fatalf("%s is decoded as %+v and %q: %v", c.Name, change, job, err)
			}
			s.Apply(change)
			return fmt.Sprintf("%x", logged)
		}
	})
}
