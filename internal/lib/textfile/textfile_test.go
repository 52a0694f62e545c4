package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"
)

// wideText writes a text as UTF-16 with a byte-order mark.
func wideText(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

func TestRead(t *testing.T) {
	const text = "Grüße 👋\r\n水\n"
	for _, c := range []struct{ name, in, want, err string }{
		{"as it is", text, text, ""},
		{"with a byte-order mark", "\xef\xbb\xbf" + text, text, ""},
		{"UTF-16", wideText(binary.LittleEndian, text), text, ""},
		{"UTF-16, the other way round", wideText(binary.BigEndian, text), text, ""},
		{"nothing", "", "", ""},
		{"a mark alone", "\xff\xfe", "", ""},
		{"half a mark", "\xef\xbb", "", "line 1 is not UTF-8"},
		{"Windows-1252", "one\ntwo Gr\xfc\xdfe\nthree", "", `line 2 is not UTF-8 but an older encoding, such as Windows-1252 ("two Gr\xfc\xdfe"): save the text as UTF-8`},
		{"Shift_JIS", "\x90\xa0\x83\x4b", "", "an older encoding"},
		{"UTF-16 without a mark", wideText(binary.LittleEndian, "kafka:\n")[2:], "", "line 1 is not UTF-8 but UTF-16 without a byte-order mark"},
		{"the same, the other way round", wideText(binary.BigEndian, "kafka:\n")[2:], "", "UTF-16 without a byte-order mark"},
		{"a picture", "\x89PNG\r\n\x1a\n\x00\x00\x00\rIHDR\x00\x00", "", "no text at all"},
	} {
		for way, r := range map[string]io.Reader{"whole": strings.NewReader(c.in), "by bytes": iotest.OneByteReader(strings.NewReader(c.in))} {
			got, err := Read(r)
			if string(got) != c.want || c.err == "" && err != nil || c.err != "" && (err == nil || !strings.Contains(err.Error(), c.err)) {
				t.Errorf("%s, %s: %q, %v; want %q, %q", c.name, way, got, err, c.want, c.err)
			}
		}
	}
}

func TestReadFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notes.txt")
	if err := os.WriteFile(path, []byte("a\n\xfc"), 0o600); err != nil {
		t.Fatal(err)
	}
	var e *EncodingError
	if _, err := ReadFile(path); !errors.As(err, &e) || e.Line != 2 || !strings.Contains(err.Error(), path) {
		t.Errorf("got %v", err)
	}
	if _, err := ReadFile(path + ".not"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a file that is missing: %v", err)
	}
}

func TestBytesPass(t *testing.T) {
	for _, in := range []string{"\x00\xff\n", "\xff", "\xef\xbbx", "\xfe\xfd", "Gr\xfc\xdfe"} {
		if got, err := io.ReadAll(NewReader(strings.NewReader(in))); string(got) != in || err != nil {
			t.Errorf("%q became %q, %v", in, got, err)
		}
	}
}

// A short typed line is returned immediately: looking for a byte-order mark must not wait for
// the next line.
func TestTypedLinesPassAtOnce(t *testing.T) {
	for _, line := range []string{"a", "\n", wideText(binary.LittleEndian, "a\n")} {
		in, typed := io.Pipe()
		go typed.Write([]byte(line))
		p := make([]byte, 100)
		if n, err := NewReader(in).Read(p); n == 0 || err != nil {
			t.Errorf("%q: %d bytes, %v", line, n, err)
		}
		typed.Close()
	}
}

func TestErrorsOfTheSourceRemain(t *testing.T) {
	broken := errors.New("broken")
	if _, err := Read(iotest.ErrReader(broken)); !errors.Is(err, broken) {
		t.Errorf("got %v", err)
	}
}

func TestGuess(t *testing.T) {
	for in, want := range map[string]string{
		"Grüße": "", "": "", "\x00\xff\x01": "", "Gr\xfc\xdfe": "an older encoding", "a\x00b\x00\n\x00": "UTF-16",
	} {
		if got := Guess([]byte(in)); !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%q is %q, want %q", in, got, want)
		}
	}
}

func TestNearest(t *testing.T) {
	for word, want := range map[string]string{"valeu": "value", "Value": "value", "key2": "key", "offset": "", "": ""} {
		if got := Nearest(word, []string{"key", "value"}); got != want {
			t.Errorf("nearest to %q: %q, want %q", word, got, want)
		}
	}
}

// Read returns valid UTF-8, and returns input without a byte-order mark unchanged.
func FuzzRead(f *testing.F) {
	f.Add([]byte("\xff\xfea\x00"))
	f.Add([]byte("\xef\xbb\xbf{\"a\":\"\xfc\"}"))
	f.Fuzz(func(t *testing.T, in []byte) {
		text, err := Read(bytes.NewReader(in))
		if err == nil && !bytes.HasSuffix(in, text) && !bytes.HasPrefix(in, []byte{0xff, 0xfe}) && !bytes.HasPrefix(in, []byte{0xfe, 0xff}) {
			t.Errorf("%q is read as %q", in, text)
		}
		for s := NewJSONStream(bytes.NewReader(in)); ; {
			var v struct{ A string }
			if err := s.Next(&v); err != nil {
				break
			}
		}
	})
}
