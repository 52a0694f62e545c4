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
			"whole": strings.NewReader(in), "by bytes": iotest.OneByteReader(strings.NewReader(in)), "with its end": iotest.DataErrReader(strings.NewReader(in)),
		} {
			if got, err := io.ReadAll(iotest.HalfReader(NewLineReader(r))); string(got) != want || err != nil {
				t.Errorf("%.40q %s became %.40q, %v; want %.40q", in, way, got, err, want)
			}
		}
	}
}
