package recordfmt

import (
	"errors"
	"io"
	"strings"
	"testing"
)

func TestLinesOfWhiteSpaceAreSkipped(t *testing.T) {
	for _, c := range []struct{ format, input, want string }{
		{`%k:%v\n`, "a:1\n \t \n\n b:2\r\n  \r\nc:3\n  ", "a=1| b=2|c=3|"},
		{`%k\t%v\n`, "a\t1\n  \n\t\n", "a=1|=|"},
		{`%v\n`, "a\n \n", "=a|= |"},
		{`\n`, "\n\n", "=|=|"},
	} {
		source, err := NewSource(strings.NewReader(c.input), c.format, nil)
		var got string
		for err == nil {
			var r Record
			err = source.Next(&r)
			if err == nil {
				got += string(r.Key) + "=" + string(r.Value) + "|"
			}
		}
		if got != c.want || !errors.Is(err, io.EOF) {
			t.Errorf("%q as %s: got %q, %v; want %q", c.input, c.format, got, err, c.want)
		}
	}
}
