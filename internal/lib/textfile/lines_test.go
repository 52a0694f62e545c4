package textfile

import (
	"encoding/binary"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestLineEnds(t *testing.T) {
	for in, want := range map[string]string{
		"a\r\nb\nc\r\n\r\n": "a\nb\nc\n\n", "a\rb\r\r\nc\r": "a\rb\r\nc\r", "\r\n": "\n", "\r": "\r", "": "", "\xef\xbb\xbfa\r\n": "a\n",
		wideText(binary.LittleEndian, "ä\r\nb"): "ä\nb", strings.Repeat("x\r\n", bufferSize): strings.Repeat("x\n", bufferSize),
	} {
		for way, r := range map[string]io.Reader{
			"whole":        strings.NewReader(in),
			"by bytes":     iotest.OneByteReader(strings.NewReader(in)),
			"with its end": iotest.DataErrReader(strings.NewReader(in)),
		} {
			if got, err := io.ReadAll(iotest.HalfReader(NewLineReader(r))); string(got) != want || err != nil {
				t.Errorf("%.40q %s became %.40q, %v; want %.40q", in, way, got, err, want)
			}
		}
	}
}

func TestTextReaderEndsLinesAtCarriageReturns(t *testing.T) {
	for in, want := range map[string]string{"a\r\nb\rc\n\r\r\n": "a\nb\nc\n\n\n", "\xef\xbb\xbf\r": "\n", "\r\n\n": "\n\n", "": ""} {
		for _, r := range []io.Reader{
			strings.NewReader(in),
			iotest.OneByteReader(strings.NewReader(in)),
			iotest.DataErrReader(strings.NewReader(in)),
		} {
			if got, err := io.ReadAll(NewTextReader(r)); string(got) != want || err != nil {
				t.Errorf("%q became %q, %v; want %q", in, got, err, want)
			}
		}
	}
	if err := UnmarshalJSON([]byte("[\r1,\r\n2,\nx]"), new(any)); err == nil || !strings.HasPrefix(err.Error(), "line 4: ") {
		t.Error(err)
	}
}
