package dedup

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

func TestSenders(t *testing.T) {
	l := NewSenders()
	for _, c := range []struct {
		node                record.NodeID
		incarnation, number uint64
		taken               bool
	}{
		{7, 1, 2, false}, // command 1 is missing
		{7, 1, 1, true},
		{7, 1, 1, false}, // a duplicate
		{7, 1, 2, true},
		{8, 5, 1, true}, // another node
		{7, 1, 4, false},
		{7, 2, 3, false}, // a new incarnation must start at 1
		{7, 2, 1, true},
		{7, 1, 3, false}, // the old incarnation is fenced
		{7, 2, 0, false},
		{7, 2, 2, true},
	} {
		if got := l.Take(c.node, c.incarnation, c.number); got != c.taken {
			t.Fatalf("command %d of incarnation %d of node %d: taken %v", c.number, c.incarnation, c.node, got)
		}
	}
	l.Freeze()
	l.Take(7, 2, 3) // after Freeze, so not in the checkpoint
	restored := NewSenders()
	if !l.EncodePages(func(k, v []byte) {
		if err := restored.RestorePage(k, v); err != nil {
			t.Fatal(err)
		}
	}, func() bool { return true }) {
		t.Fatal("not all pages came")
	}
	for _, c := range []struct {
		node              record.NodeID
		incarnation, next uint64
	}{{7, 1, 0}, {7, 2, 3}, {7, 3, 1}, {8, 5, 2}, {9, 1, 1}} {
		if got := restored.Next(c.node, c.incarnation); got != c.next {
			t.Errorf("the next command of incarnation %d of node %d is %d, want %d", c.incarnation, c.node, got, c.next)
		}
	}
	for _, bad := range [][2]string{{"k", "\x01\x01\x01"}, {"12345678", "\x02\x01\x01"}, {"12345678", "\x01\x01"}} {
		if err := restored.RestorePage([]byte(bad[0]), []byte(bad[1])); err == nil {
			t.Errorf("%q was taken", bad)
		}
	}
}
