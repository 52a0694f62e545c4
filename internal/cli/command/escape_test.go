package command

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestEscapingWriter(t *testing.T) {
	const text, want = "a\x1b[2J\r\u009b\x9bé世\u202e\x7f\t\n", `a\u001b[2J\u000d\u009b\x9bé世\u202e\u007f` + "\t\n"
	for split := range len(text) {
		var out strings.Builder
		w := &EscapingWriter{Raw: &out}
		for _, part := range []string{text[:split], text[split:]} {
			if n, err := w.Write([]byte(part)); n != len(part) || err != nil {
				t.Fatal(n, err)
			}
		}
		if out.String() != want {
			t.Errorf("split at %d: got %q, want %q", split, out.String(), want)
		}
	}
}

func TestEscapedJSONKeepsItsMeaning(t *testing.T) {
	const name = "\\\u009b\x7f\x1b"
	var out strings.Builder
	if err := json.NewEncoder(&EscapingWriter{Raw: &out}).Encode(name); err != nil {
		t.Fatal(err)
	}
	var got string
	if err := json.Unmarshal([]byte(out.String()), &got); err != nil || got != name || strings.ContainsAny(out.String(), "\u009b\x7f\x1b") {
		t.Errorf("%q decodes to %q: %v", out.String(), got, err)
	}
}

func TestALongCellDoesNotPadOtherRows(t *testing.T) {
	var out strings.Builder
	x, y := strings.Repeat("x", 4000), strings.Repeat("y", widestAligned+1)
	rows := NewTable(&out, "NAME", "N")
	rows.Row(x, y)
	rows.Row("a\x00", 2)
	want := "NAME      N\n" + x + "         " + y + "\n" + `a\u0000   2` + "\n"
	if err := rows.Flush(); err != nil || out.String() != want {
		t.Errorf("got %q, %v", strings.ReplaceAll(out.String(), x, "x…"), err)
	}
}
