package resp

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// all parses a stream that comes in pieces, and returns the commands and the error that
// ends it.
func all(in string, piece int) (commands []string, err error) {
	p := Parser{Limits: Limits{Args: 8, Bulk: 100}}
	var b []byte
	for len(in) > 0 || len(b) > 0 {
		args, n, err := p.Next(b)
		if err != nil {
			return commands, err
		}
		if n > 0 {
			commands = append(commands, fmt.Sprintf("%q", args))
			b = slices.Clone(b[n:]) // as when a buffer is moved
			continue
		}
		if len(in) == 0 {
			return commands, nil
		}
		piece := min(piece, len(in))
		b, in = append(b, in[:piece]...), in[piece:]
	}
	return commands, nil
}

func TestParser(t *testing.T) {
	for _, c := range []struct{ in, want, fault string }{
		{"*1\r\n$4\r\nPING\r\n*2\r\n$4\r\nECHO\r\n$0\r\n\r\n", `["PING"] ["ECHO" ""]`, ""},
		{"PING\r\n\r\nset a \"b \\x41\\n\" 'c\\'d'\n", `["PING"] [] ["set" "a" "b A\n" "c'd"]`, ""},
		{"*0\r\n*-1\r\nPING\n", `[] [] ["PING"]`, ""},
		{"*2\r\n$1\r\na\r\n", "", ""},
		{"*x\r\n", "", "invalid multibulk length"},
		{"*9\r\n", "", "invalid multibulk length"},
		{"*01\r\n", "", "invalid multibulk length"},
		{"*1\r\n+\r\n", "", "expected '$', got '+'"},
		{"*1\r\n$101\r\n", "", "invalid bulk length"},
		{"*1\r\n$-1\r\n", "", "invalid bulk length"},
		{"*" + strings.Repeat("1", maxLine+1), "", "too big mbulk count string"},
		{"*1\r\n$" + strings.Repeat("1", maxLine+1), "", "too big bulk count string"},
		{strings.Repeat("a", maxLine+1), "", "too big inline request"},
		{"a \"b\r\n", "", "unbalanced quotes in request"},
		{"a \"b\"c\r\n", "", "unbalanced quotes in request"},
	} {
		for _, piece := range []int{1, 3, 1 << 20} {
			got, err := all(c.in, piece)
			if strings.Join(got, " ") != c.want || c.fault == "" && err != nil || c.fault != "" && !errors.Is(err, ProtocolError(c.fault)) {
				t.Errorf("%.40q in pieces of %d: %s, %v", c.in, piece, got, err)
			}
		}
	}
}

func TestNumbers(t *testing.T) {
	for in, want := range map[string]int64{"0": 0, "-1": -1, "9223372036854775807": 1<<63 - 1, "-9223372036854775808": -1 << 63} {
		if got, ok := Int([]byte(in)); !ok || got != want {
			t.Errorf("%s is %d, %v", in, got, ok)
		}
	}
	for _, in := range []string{
		"", "-", "-0", "+1", "01", " 1", "1 ", "9223372036854775808", "-9223372036854775809", "99999999999999999999999",
	} {
		if got, ok := Int([]byte(in)); ok {
			t.Errorf("%q is a number: %d", in, got)
		}
	}
}

// No input makes the parser panic, consume more than it was given, or loop forever.
func TestParserBears(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	parts := []string{"*", "$", "\r\n", "1", "3", "-1", "abc", "\"", "'", "\\x", " ", "*2\r\n$3\r\nGET\r\n$1\r\nk\r\n", "\x00"}
	for range 20_000 {
		var in string
		for range rng.IntN(12) {
			in += parts[rng.IntN(len(parts))]
		}
		whole, err1 := all(in, len(in)+1)
		some, err2 := all(in, 1+rng.IntN(4))
		if !slices.Equal(whole, some) || fmt.Sprint(err1) != fmt.Sprint(err2) {
			t.Fatalf("%q: %s, %v; in pieces %s, %v", in, whole, err1, some, err2)
		}
	}
}

func FuzzParser(f *testing.F) {
	f.Add("*1\r\n$4\r\nPING\r\n")
	f.Add("set a \"b\" 'c'\n")
	f.Fuzz(func(_ *testing.T, in string) { _, _ = all(in, 7) })
}
