package pgoutput

import (
	"strings"
	"testing"
)

// update changes the key "1" of table 7 to "2", with a null and an unchanged column.
var update = "w" + strings.Repeat("\x00", 24) + "U\x00\x00\x00\x07K\x00\x01t\x00\x00\x00\x011N\x00\x03t\x00\x00\x00\x012nu"

func TestUpdate(t *testing.T) {
	var m Message
	if err := m.Decode([]byte(update)); err != nil {
		t.Fatal(err)
	}
	if m.Kind != Update || m.Table != 7 || m.OldIsFull || string(m.Old[0].Text) != "1" ||
		string(m.New[0].Text) != "2" || m.New[1].Text != nil || !m.New[2].Unchanged {
		t.Errorf("%+v", m)
	}
	for n := range len(update) {
		if m.Decode([]byte(update[:n])) == nil {
			t.Errorf("the first %d bytes are accepted", n)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(update))
	f.Fuzz(func(t *testing.T, b []byte) {
		var m Message
		if m.Decode(b) == nil && len(m.Old)+len(m.New)+len(m.Columns)+len(m.Tables) > len(b) {
			t.Errorf("more items than bytes: %+v", m)
		}
	})
}
