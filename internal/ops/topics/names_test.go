package topics

import "testing"

func TestBinaryName(t *testing.T) {
	for name, want := range map[string][2]string{"é\n": {"é\n", ""}, `\xff`: {`\xff`, ""}, "a\xff\xfe": {`a\xff\xfe`, "Yf/+"}} {
		if text, encoded := binaryName(name); [2]string{text, encoded} != want {
			t.Errorf("%q: got %q and %q, want %q", name, text, encoded, want)
		}
	}
}
