package tidy

import (
	"fmt"
	"strings"
	"testing"
)

// wantLayout checks a function with the given body. An empty want means that the body is valid.
func wantLayout(t *testing.T, body, want string) {
	t.Helper()
	found := checkSources(t, map[string]string{"internal/store/s.go": doc + "package p\nfunc f() {\n" + body + "\n}\n"})
	if (want == "") != (len(found) == 0) || !strings.Contains(fmt.Sprint(found), want) {
		t.Errorf("%s\nfound %v, want %q", body, found, want)
	}
}

func TestInitialisers(t *testing.T) {
	for _, valid := range []string{
		"if ok {}",
		"if n := g(); n > 0 {}",
		"if err = g(); err != nil {}",
		"if s.n, err = g(); err != nil {}",
		"switch n := g(); n {}",
		"switch v := x.(type) {}",
		"for n = 0; n < 3; n++ {}",
	} {
		wantLayout(t, valid, "")
	}
	for _, hidden := range []string{
		"if g(); err != nil {}",
		"if n++; n > 1 {}",
		"if c <- 1; ok {}",
		"if n = g(); err != nil {}",
		"if err = other; err != nil {}",
		"if n, err = g(), g(); err != nil {}",
		"if err = g(); err == nil {}",
		"if err = g(); err != io.EOF {}",
		"if err = g(); other != nil {}",
		"if err = g(); err != nil || ok {}",
		"if ok {} else if n = g(); n > 0 {}",
		"switch n = g(); {}",
		"switch g(); x.(type) {}",
	} {
		wantLayout(t, hidden, "move it to a line of its own")
	}
}

func TestColumns(t *testing.T) {
	name := func(columns int) string { return strings.Repeat("ä", columns) }
	long := name(maxColumns)
	text := `"` + long + `"`
	for _, valid := range []string{
		"\tg(" + name(maxColumns-4) + ")",
		"g(" + text + "," + name(maxColumnsBesideString-4) + ")",
		"g(`\n" + long + long + "\n`)",
		"type T struct {\nA" + strings.Repeat(" ", maxColumns) + "int `json`\n}",
		"_ = []T{\ng(" + long + "),\ng(1),\n}",
		"_ = map[K]T{\na: 1,\nb: " + long + ",\n}",
		"_ = rows{\n{" + long + "},\n{1},\n}",
		"_ = rows{\n1: " + long + ",\n2: 2,\n}",
	} {
		wantLayout(t, valid, "")
	}
	for _, wide := range []string{
		"\tg(" + name(maxColumns-3) + ")",
		"// " + long,
		"g() // " + long,
		"g(" + text + "," + name(maxColumnsBesideString-3) + ")",
		"g(" + text + ", " + text + ")",
		"_ = []T{{" + long + "},\n{1},\n}",
		"_ = []T{\n{" + long + "}, {1},\n}",
		"_ = []T{\n{1}, {" + long + "},\n}",
		"_ = []T{\n{" + long + "},\n}",
		"_ = T{\nA: " + long + ",\nB: 1,\n}",
		"_ = T{\ng(" + long + "),\n1,\n}",
	} {
		wantLayout(t, wide, "the limit is 140")
	}
}
