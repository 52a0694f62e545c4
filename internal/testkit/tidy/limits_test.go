package tidy

import (
	"flag"
	"fmt"
	"go/ast"
	"go/constant"
	"go/token"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

var rewrite = flag.Bool("rewrite", false, "write docs/reference/limits.md")

// limitName matches the constants that testdata/limits.txt has to classify.
var limitName = regexp.MustCompile(`^[mM]ax[A-Z]|Timeout$`)

// TestLimitsPage generates the manual's page of limits, with the text from testdata/limits.txt
// and the values from the code. A new limit fails the test until that file describes it or
// lists it as internal.
func TestLimitsPage(t *testing.T) {
	const page, source = "../../../docs/reference/limits.md", "testdata/limits.txt"
	all := loadConstants(t)
	text, err := os.ReadFile(source)
	if err != nil {
		t.Fatal(err)
	}
	want, classified := renderLimits(t, string(text), all)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		pkg, base, _ := strings.Cut(name, ".")
		if limitName.MatchString(base) && !classified[name] && !classified[pkg+".*"] {
			t.Errorf("%s is not in internal/testkit/tidy/%s", name, source)
		}
	}
	if *rewrite {
		err = os.WriteFile(page, []byte(want), 0o600)
	} else if got, _ := os.ReadFile(page); string(got) != want {
		t.Error("docs/reference/limits.md differs from the code: run go test ./internal/testkit/tidy -rewrite")
	}
	if err != nil {
		t.Fatal(err)
	}
}

// renderLimits returns the page, and the constants that its source names.
func renderLimits(t *testing.T, source string, all constants) (page string, named map[string]bool) {
	t.Helper()
	named = map[string]bool{}
	check := func(name string) {
		named[name] = true
		if all[name] == nil && !strings.HasSuffix(name, ".*") {
			t.Errorf("there is no constant %s", name)
		}
	}
	var out strings.Builder
	inTable := false
	for line := range strings.Lines(source) {
		words := strings.Fields(line)
		isRow := strings.HasPrefix(line, "= ")
		switch {
		case strings.HasPrefix(line, "//"):
		case strings.HasPrefix(line, "internal "):
			for _, name := range words[2:] {
				check(words[1] + "." + name)
			}
		case isRow:
			if !inTable {
				out.WriteString("| what | limit |\n|---|---|\n")
			}
			check(words[1])
			value, ok := constant.Int64Val(constant.ToInt(all.value(words[1])))
			if !ok {
				t.Errorf("%s cannot be evaluated", words[1])
			}
			fmt.Fprintf(&out, "| %s | %s |\n", strings.Join(words[3:], " "), withUnit(t, value, words[2]))
		default:
			out.WriteString(line)
		}
		inTable = isRow
	}
	return strings.TrimSpace(out.String()) + "\n", named
}

// withUnit formats a value in the largest unit that divides it.
func withUnit(t *testing.T, n int64, unit string) string {
	t.Helper()
	type step struct {
		size int64
		name string
	}
	sizes := []step{{1 << 30, " GiB"}, {1 << 20, " MiB"}, {1 << 10, " KiB"}, {1, " bytes"}}
	times := []step{
		{int64(24 * time.Hour), " d"},
		{int64(time.Hour), " h"},
		{int64(time.Minute), " min"},
		{int64(time.Second), " s"},
		{int64(time.Millisecond), " ms"},
	}
	u, ok := map[string]struct {
		scale int64
		steps []step
	}{
		"count": {1, []step{{1, ""}}}, "chars": {1, []step{{1, " characters"}}}, "bytes": {1, sizes}, "KiB": {1 << 10, sizes},
		"duration": {1, times}, "ms": {int64(time.Millisecond), times}, "s": {int64(time.Second), times}, "h": {int64(time.Hour), times},
	}[unit]
	for _, s := range u.steps {
		if n*u.scale%s.size == 0 {
			digits := strconv.FormatInt(n*u.scale/s.size, 10)
			for at := len(digits) - 3; at > 0; at -= 3 {
				digits = digits[:at] + "," + digits[at:]
			}
			return digits + s.name
		}
	}
	t.Errorf("%d cannot be shown in the unit %q (known: %t)", n, unit, ok)
	return ""
}

// constants holds the package-level constants of the server, by names such as
// "protocol/sqs.maxBatch".
type constants map[string]*constantDecl

type constantDecl struct {
	pkg  string
	file *ast.File
	expr ast.Expr
}

func loadConstants(t *testing.T) constants {
	t.Helper()
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	pkgs, err := load(root, "")
	if err != nil {
		t.Fatal(err)
	}
	all := constants{}
	for _, p := range pkgs {
		name := strings.TrimPrefix(p.path, "internal/")
		for _, f := range p.files {
			if f.test || !shipped(p.path) {
				continue
			}
			for _, decl := range f.ast.Decls {
				if g, ok := decl.(*ast.GenDecl); ok && g.Tok == token.CONST {
					for _, spec := range g.Specs {
						v := spec.(*ast.ValueSpec)
						for i, expr := range v.Values {
							all[name+"."+v.Names[i].Name] = &constantDecl{name, f.ast, expr}
						}
					}
				}
			}
		}
	}
	return all
}

var standardConstants = map[string]time.Duration{
	"time.Millisecond": time.Millisecond, "time.Second": time.Second, "time.Minute": time.Minute, "time.Hour": time.Hour,
}

// value evaluates a constant. The result is unknown unless the constant's expression consists
// only of numbers, durations, operators and other such constants.
func (all constants) value(name string) constant.Value {
	if d, ok := standardConstants[name]; ok {
		return constant.MakeInt64(int64(d))
	}
	if d := all[name]; d != nil {
		return all.evaluate(d, d.expr)
	}
	return constant.MakeUnknown()
}

func (all constants) evaluate(in *constantDecl, e ast.Expr) constant.Value {
	switch e := e.(type) {
	case *ast.BasicLit:
		return constant.MakeFromLiteral(e.Value, e.Kind, 0)
	case *ast.ParenExpr:
		return all.evaluate(in, e.X)
	case *ast.Ident:
		return all.value(in.pkg + "." + e.Name)
	case *ast.SelectorExpr:
		for _, spec := range in.file.Imports {
			if imported := strings.Trim(spec.Path.Value, `"`); path.Base(imported) == fmt.Sprint(e.X) {
				return all.value(strings.TrimPrefix(imported, module+"/internal/") + "." + e.Sel.Name)
			}
		}
	case *ast.BinaryExpr:
		x, y := all.evaluate(in, e.X), all.evaluate(in, e.Y)
		if by, ok := constant.Uint64Val(constant.ToInt(y)); ok && e.Op == token.SHL {
			return constant.Shift(x, e.Op, uint(by))
		}
		return constant.BinaryOp(x, e.Op, y)
	}
	return constant.MakeUnknown()
}
