package inspect

import (
	"encoding/json"
	"testing"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/testkit/roundtrip"
)

func FuzzCursor(f *testing.F) {
	roundtrip.Fuzz(f, func(b []byte) (*Cursor, error) { return ParseCursor(string(b)) },
		func(c *Cursor, dst []byte) []byte { return append(dst, c.String()...) },
		&Cursor{Since: 1, Bytes: 2, Records: 3, opened: 5, open: []position{{rank: 4, end: 6, span: 7}}})
}

// No filter panics, and a search for a text finds the text's JSON string.
func FuzzFilter(f *testing.F) {
	f.Add(`$.a[0].b>=1 "Ä <" key: header.h:v`, []byte(`{"a":[{"b":2}],"c":"\u00e4 <\ud83d\ude00"}`))
	f.Fuzz(func(t *testing.T, text string, value []byte) {
		if matches, err := ParseFilter(text); err == nil {
			matches(&record.Record{Key: value, Value: value})
		}
		if quoted, _ := json.Marshal(text); utf8.ValidString(text) && !containing(text)(&record.Record{Value: append(quoted, value...)}) {
			t.Errorf("the text is not found in %s", quoted)
		}
	})
}
