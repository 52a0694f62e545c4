package backup

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/script"
)

var (
	firstCut = Cut{CutID{1, 71}, 1700000000000, []Position{
		{Group: 0, Index: 9, Term: 2, Base: Base{11, 5, 2, 1699999990000, 1699999995000, 6, 1, 300, 77}, LogID: 12, LogEnd: 10, LogBytes: 400},
		{Group: 1, Index: 3, Term: 2, Base: Base{ID: 13, Index: 3, Term: 2, ValidFrom: 3, Objects: 2, Bytes: 500}, LogEnd: 3},
	}}
	commands = map[string]Command{
		"begin":      &Begin{0, 0, "file:///b", 100},
		"first-cut":  &AddCut{1, firstCut},
		"second-cut": &AddCut{1, Cut{CutID: CutID{2, 72}, Time: 1700000060000}},
		"kept":       &SetKept{1, Kept{2, 1700000000000, 1700000060000, 2, 12, []GroupIndex{{0, 9}, {1, 3}}, []uint64{100}, []uint64{99}, []uint64{98}}},
		"late-fork":  &Begin{1, 1, "file:///b", 200},
		"fork":       &Begin{1, 2, "file:///b", 200},
		"request":    &Request{},
		"new-bases":  &Request{true},
		"restore":    &Restore{"s3://c", 300},
		"resume":     &Resume{},
	}
)

// The script shows the logged form and the effect of each command, and the page.
func TestCommandsAndFormat(t *testing.T) {
	script.Run(t, "testdata/backup.txt", func(t *testing.T) func(*script.Command) string {
		s := New()
		return func(c *script.Command) string {
			if c.Name == "page" {
				return encodePage(t, s)
			}
			logged := commands[c.Name].AppendTo(nil)
			cmd, err := DecodeCommand(logged)
			if err != nil || !reflect.DeepEqual(cmd, commands[c.Name]) {
				t.Fatalf("%s is decoded as %+v: %v", c.Name, cmd, err)
			}
			if _, err := DecodeCommand(logged[:len(logged)-1]); err == nil {
				t.Errorf("%s is decoded without its last byte", c.Name)
			}
			if err := s.Apply(1700000000000, 20, cmd); err != nil {
				return "refused: " + err.Error()
			}
			n := s.Snapshot()
			return fmt.Sprintf("%x\ntimeline=%d former=%v left=%d generation=%d latest=%d known=%v kept=%d requested=%d paused=%v",
				logged, n.Timeline, n.Former, n.Left, n.Generation, n.Latest.Sequence, n.Known, n.Kept.Count, n.Requested, n.Paused)
		}
	})
}

func encodePage(t *testing.T, s *State) (text string) {
	s.Freeze()
	s.EncodePages(func(key, value []byte) {
		restored := New()
		if err := restored.RestorePage(key, value); err != nil || !reflect.DeepEqual(restored.Snapshot(), s.Snapshot()) {
			t.Errorf("restored %+v (%v), want %+v", restored.Snapshot(), err, s.Snapshot())
		}
		text = fmt.Sprintf("%x: %x", key, value)
	}, func() bool { return true })
	return text
}

func TestForeignCuts(t *testing.T) {
	s := &Snapshot{Known: []CutID{{5, 1}, {6, 2}}}
	for id, want := range map[CutID]bool{{5, 1}: false, {6, 2}: false, {6, 9}: true, {5, 9}: true, {7, 3}: true, {4, 9}: false} {
		if s.Foreign(id) != want {
			t.Errorf("Foreign(%v) is not %v", id, want)
		}
	}
	if !new(Snapshot).Foreign(CutID{1, 1}) {
		t.Error("a cluster without cuts claims one")
	}
}

// The newest manifest in the bucket must stay known, or the cluster would leave its own timeline.
func TestUnconfirmedCutsAreBounded(t *testing.T) {
	s := New()
	for i := range uint64(2 * maxUnconfirmed) {
		if err := s.Apply(0, 0, &AddCut{Cut: Cut{CutID: CutID{i + 1, 7}}}); err != nil {
			t.Fatal(err)
		}
	}
	if n := s.Snapshot(); len(n.Known) != maxUnconfirmed || n.Foreign(CutID{1, 7}) || n.Foreign(CutID{2 * maxUnconfirmed, 7}) {
		t.Errorf("known cuts: %v", n.Known)
	}
	if s.Snapshot().Foreign(CutID{2, 7}) {
		t.Error("a forgotten cut whose manifest lands late looks like another cluster's")
	}
}
