package pgcdc

import (
	"bytes"
	"strings"
	"testing"
)

// Release 1.0.0 ends a position with each table's initials and its count of deletes.
func TestPositionWithCountedDeletes(t *testing.T) {
	p := position{system: 1, lsn: 7, tables: []tracked{{name: "public.old"}, {name: "public.new", marks: filled}}}
	p.history.timeline.ID = 1
	now := p.append(nil)
	got, err := readPosition(append(bytes.Clone(now), 0, 0, 0, 0, 1, 5))
	if err != nil || !bytes.Equal(got.append(nil), now) {
		t.Fatalf("read %+v, %v", got, err)
	}
	if facts := got.earlyWrites(); len(facts) != 1 || facts[0].Warning != "" || !strings.HasPrefix(facts[0].Text, `"public.new": `) {
		t.Errorf("the status has %+v", facts)
	}
}
