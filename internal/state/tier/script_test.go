package tier

import (
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/testkit/script"
)

type pagedState interface {
	Freeze()
	EncodePages(emit func(key, value []byte), more func() bool) bool
	RestorePage(key, value []byte) error
	Restored() error
}

// checkpoint holds the pages of a state machine.
type checkpoint map[string][]byte

// restore saves the changed pages of one state machine, and restores all pages into another.
func (c checkpoint) restore(t *testing.T, from, to pagedState) {
	t.Helper()
	from.Freeze()
	for done := false; !done; {
		done = from.EncodePages(func(key, value []byte) { c[string(key)] = value }, func() bool { return false })
	}
	maps.DeleteFunc(c, func(_ string, value []byte) bool { return value == nil })
	for key, value := range c {
		if err := to.RestorePage([]byte(key), value); err != nil {
			t.Fatal(err)
		}
	}
	if err := to.Restored(); err != nil {
		t.Fatal(err)
	}
}

func (c checkpoint) String() (text string) {
	for _, key := range slices.Sorted(maps.Keys(c)) {
		text += fmt.Sprintf("%x: %x\n", key, c[key])
	}
	return text
}

// outcome formats the result of a command. With the argument hex=1 it begins with the logged form.
func outcome(c *script.Command, logged []byte, err error, state string) (text string) {
	if c.Int("hex", 0) == 1 {
		text = fmt.Sprintf("%x\n", logged)
	}
	if err != nil {
		text += err.Error() + "\n"
	}
	return text + state
}

func parseCommand(c *script.Command) Command {
	o := Object{
		Timeline: 300, Name: uint64(c.Int("name", 0)), Partition: record.PartitionID(c.Int("partition", 7)),
		First: record.Offset(c.Int("first", 0)), Last: record.Offset(c.Int("last", 0)),
		MaxTime: 1700000000000, LastID: record.EntryID{Time: 1700000000001, Seq: 2}, Size: 4096, HasMarkers: true,
	}
	return map[string]Command{
		"begin": &Begin{o.Timeline, o.Name, o.Partition}, "add": &Add{o}, "abort": &Abort{o.Name}, "deleted": &Deleted{[]uint64{o.Name}},
	}[c.Name]
}

func dumpIndex(x *Index) string {
	var words []string
	for _, p := range x.Partitions() {
		for _, o := range x.Objects(p) {
			words = append(words, fmt.Sprintf("live:%d[%d-%d]", o.Name, o.First, o.Last))
		}
	}
	for _, o := range x.Begun() {
		words = append(words, fmt.Sprintf("begun:%d", o.Name))
	}
	for _, o := range x.Released() {
		words = append(words, fmt.Sprintf("released:%d@%d", o.Name, o.Index))
	}
	return "{" + strings.Join(words, " ") + "}"
}

// TestIndex runs scripts in a shard that has partition 7, with 100 stable records. Each line is one
// log entry, and the index is restored from its pages after it.
func TestIndex(t *testing.T) {
	script.Run(t, "testdata/index*.txt", func(t *testing.T) func(*script.Command) string {
		t.Helper()
		x, pages, logs := NewIndex(), checkpoint{}, map[record.PartitionID]Log{7: {LastStable: 100}}
		e := Entry{Now: 1700000000000}
		return func(c *script.Command) string {
			var logged []byte
			var err error
			e.Index++
			switch c.Name {
			case "pages":
				return pages.String()
			case "log":
				logs[7] = Log{record.Offset(c.Int("start", 0)), 100, c.Int("compact", 0) == 1, record.Offset(c.Int("compacted", 0))}
				x.Trim(e, 7, logs[7].Start)
			case "drop":
				delete(logs, 7)
				x.Trim(e, 7, math.MaxInt64)
			default:
				logged = parseCommand(c).AppendTo(nil)
				cmd, decodeErr := DecodeCommand(logged)
				if !reflect.DeepEqual(cmd, parseCommand(c)) {
					t.Fatalf("decoded as %+v: %v", cmd, decodeErr)
				}
				err = x.Apply(e, cmd, func(p record.PartitionID) (Log, bool) { l, ok := logs[p]; return l, ok })
			}
			restored := NewIndex()
			pages.restore(t, x, restored)
			if !reflect.DeepEqual([]any{x.live, x.begun, x.released}, []any{restored.live, restored.begun, restored.released}) {
				t.Fatalf("%s is restored as %s", dumpIndex(x), dumpIndex(restored))
			}
			return outcome(c, logged, err, dumpIndex(x))
		}
	})
}

// TestLocation runs scripts in a cluster with the nodes 1 and 2.
func TestLocation(t *testing.T) {
	script.Run(t, "testdata/location*.txt", func(t *testing.T) func(*script.Command) string {
		t.Helper()
		l, pages := NewLocation(), checkpoint{}
		return func(c *script.Command) string {
			node, marker, timeline := record.NodeID(c.Int("node", 1)), uint64(c.Int("marker", 0)), uint64(c.Int("timeline", 0))
			want := map[string]LocationCommand{
				"propose": &Propose{Place{c.Str("url", ""), timeline, marker}, node}, "confirm": &Confirm{marker, node},
				"cancel": &Cancel{marker}, "set-timeline": &SetTimeline{uint64(c.Int("from", 0)), timeline},
			}[c.Name]
			if c.Name == "pages" {
				return pages.String()
			}
			logged := want.AppendTo(nil)
			cmd, err := DecodeLocationCommand(logged)
			if !reflect.DeepEqual(cmd, want) {
				t.Fatalf("decoded as %+v: %v", cmd, err)
			}
			err = l.Apply(1700000000000, cmd, []record.NodeID{1, 2})
			s, restored := l.Setting(), NewLocation()
			pages.restore(t, l, restored)
			if !reflect.DeepEqual(s, restored.Setting()) {
				t.Fatalf("%+v is restored as %+v", s, restored.Setting())
			}
			state := fmt.Sprintf("url=%s timeline=%d", s.URL, s.Timeline)
			if s.Pending != nil {
				state += fmt.Sprintf(" pending=%s confirmed=%v", s.Pending.URL, s.Pending.Confirmed)
			}
			return outcome(c, logged, err, state)
		}
	})
}

func TestKeys(t *testing.T) {
	if key := (Object{Timeline: 0xabc, Name: 0x12, Partition: 70}).Key(); key != "0000000000000abc/data/70/0000000000000012" {
		t.Error(key)
	}
	if key := (Place{MarkerTimeline: 0xabc, Marker: 0x12}).MarkerKey(); key != "0000000000000abc/marker-0000000000000012" {
		t.Error(key)
	}
}

func TestRestoreRefusesAGap(t *testing.T) {
	x := NewIndex()
	for _, o := range []Object{{Partition: 7, Last: 9}, {Partition: 7, First: 11, Last: 19}} {
		if err := x.RestorePage(livePage(&o).key(), o.appendTo([]byte{pageVersion})); err != nil {
			t.Fatal(err)
		}
	}
	if err := x.Restored(); err == nil {
		t.Error("an index without offset 10 was restored")
	}
}
