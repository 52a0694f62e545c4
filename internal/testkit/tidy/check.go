package tidy

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"path"
	"regexp"
	"slices"
	"strings"
)

// violation is one broken rule at one place.
type violation struct {
	file string
	line int
	what string
}

func (b violation) String() string { return fmt.Sprintf("%s:%d: %s", b.file, b.line, b.what) }

// inspector collects violations.
type inspector struct{ found []violation }

func (in *inspector) report(f *file, at token.Pos, format string, args ...any) {
	in.found = append(in.found, violation{f.name, f.line(at), fmt.Sprintf(format, args...)})
}

// check checks the packages against every rule.
func check(pkgs []pkg) []violation {
	in := &inspector{}
	for _, p := range pkgs {
		in.packageComment(p)
		for _, f := range p.files {
			in.layers(p.path, f)
			in.pure(p.path, f)
			in.shipped(p.path, f)
			in.bans(p.path, f)
			in.lengths(f)
			in.layout(f)
			in.names(f)
			in.noProposals(p.path, f)
			in.consoleUsesOps(p.path, f)
			in.systemErrors(p.path, f)
			in.noPagePaths(p.path, f)
			in.noInit(f)
			in.noLeftovers(f)
		}
	}
	return in.found
}

// packageComment checks that exactly one file has the package comment. In a package with only
// tests, that is a test file.
func (in *inspector) packageComment(p pkg) {
	files := slices.DeleteFunc(slices.Clone(p.files), func(f *file) bool { return f.test })
	if len(files) == 0 {
		files = p.files
	}
	said := slices.DeleteFunc(slices.Clone(files), func(f *file) bool { return f.ast.Doc == nil })
	switch {
	case len(files) == 0 || len(said) == 1:
	case len(said) == 0:
		in.report(files[0], files[0].ast.Package, "package %s has no package comment", p.path)
	default:
		in.report(said[1], said[1].ast.Package, "package %s has more than one package comment (also in %s)", p.path, said[0].name)
	}
}

// layers checks that imports go only to lower layers.
func (in *inspector) layers(pkgPath string, f *file) {
	if _, ok := placeOf(pkgPath); !ok {
		in.report(f, f.ast.Package, "package %s %s", pkgPath, noLayer)
		return
	}
	f.imports(func(_, target string, at token.Pos) {
		to, ours := strings.CutPrefix(target, module+"/")
		if !ours {
			return
		}
		if why := mayImport(pkgPath, to, f.test); why != "" {
			in.report(f, at, "%s imports %s: %s", pkgPath, to, why)
		}
	})
}

// pure checks that pure packages use only the allowed imports and start no goroutine.
func (in *inspector) pure(pkgPath string, f *file) {
	at, ok := placeOf(pkgPath)
	if !ok || layers[at.layer].pure == nil || f.test {
		return
	}
	allowed := layers[at.layer].pure
	f.imports(func(_, target string, pos token.Pos) {
		to, ours := strings.CutPrefix(target, module+"/")
		std := !strings.Contains(strings.Split(target, "/")[0], ".")
		switch {
		case ours && (slices.Contains(allowed, to) || under(to, at.unit)):
		case std && slices.Contains(pureStd, target):
		default:
			in.report(f, pos, "%s imports %s: state is pure (no clock, goroutine, socket, file or random source)", pkgPath, target)
		}
	})
	ast.Inspect(f.ast, func(n ast.Node) bool {
		if g, ok := n.(*ast.GoStmt); ok {
			in.report(f, g.Pos(), "%s starts a goroutine: state is pure", pkgPath)
		}
		return true
	})
}

// shipped checks that server code imports no test-only package.
func (in *inspector) shipped(pkgPath string, f *file) {
	if f.test || !shipped(pkgPath) {
		return
	}
	f.imports(func(_, target string, pos token.Pos) {
		to, ours := strings.CutPrefix(target, module+"/")
		if target == "testing" || strings.HasPrefix(target, "testing/") || ours && !shipped(to) {
			in.report(f, pos, "%s imports %s, which serves tests", pkgPath, target)
		}
	})
}

// names checks that a file has a descriptive name, and has no dot import, which would hide the
// import from the other rules.
func (in *inspector) names(f *file) {
	if vague.MatchString(path.Base(f.name)) {
		in.report(f, f.ast.Package, "the file's name says nothing: name it after its contents")
	}
	f.imports(func(name, target string, at token.Pos) {
		if name == "." {
			in.report(f, at, "import of %s by a dot: it hides where a name comes from", target)
		}
	})
}

// bans checks for imports and calls that are forbidden in the file's package.
func (in *inspector) bans(pkgPath string, f *file) {
	for i := range bans {
		b := &bans[i]
		if !b.covers(pkgPath, path.Base(f.name), f.test) {
			continue
		}
		f.imports(func(name, target string, at token.Pos) {
			switch {
			case !b.about(target):
			case b.names == nil:
				in.report(f, at, "import of %s: %s", target, b.because)
			default:
				in.calls(f, name, b)
			}
		})
	}
}

// calls reports every mention of a banned function of the package imported
// under name, whether it is called or passed on.
func (in *inspector) calls(f *file, name string, b *ban) {
	ast.Inspect(f.ast, func(n ast.Node) bool {
		sel, ok := n.(*ast.SelectorExpr)
		if !ok || !slices.Contains(b.names, sel.Sel.Name) {
			return true
		}
		if id, ok := sel.X.(*ast.Ident); ok && id.Name == name {
			in.report(f, sel.Pos(), "%s.%s: %s", b.path, sel.Sel.Name, b.because)
		}
		return true
	})
}

// lengths checks the length limits of files and functions.
func (in *inspector) lengths(f *file) {
	limit := maxFileLines
	if f.test {
		limit = maxTestFileLines
	}
	if n := f.length(); n > limit {
		in.report(f, f.ast.Package, "the file has %d lines; the limit is %d", n, limit)
	}
	ast.Inspect(f.ast, func(n ast.Node) bool {
		name := "literal"
		switch n := n.(type) {
		case *ast.FuncDecl:
			name = n.Name.Name
		case *ast.FuncLit:
		default:
			return true
		}
		if long := f.line(n.End()) - f.line(n.Pos()) + 1; long > maxFuncLines {
			in.report(f, n.Pos(), "function %s has %d lines; the limit is %d", name, long, maxFuncLines)
		}
		return false // a nested function is shorter than the one just checked
	})
}

// systemErrors checks that shipped code does not compare an error with a POSIX constant, which Windows never returns.
func (in *inspector) systemErrors(pkgPath string, f *file) {
	if f.test || !shipped(pkgPath) || strings.HasSuffix(f.name, "_linux.go") {
		return
	}
	ast.Inspect(f.ast, func(n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		if ok && len(call.Args) == 2 && types.ExprString(call.Fun) == "errors.Is" &&
			strings.HasPrefix(types.ExprString(call.Args[1]), "syscall.E") {
			in.report(f, call.Pos(), "errors.Is with a constant of syscall is always false on Windows: use syserr.Is")
		}
		return true
	})
}

// noPagePaths checks that no message names a page by its path in the repository, which a user does not have.
func (in *inspector) noPagePaths(pkgPath string, f *file) {
	if f.test || !shipped(pkgPath) {
		return
	}
	ast.Inspect(f.ast, func(n ast.Node) bool {
		if text, ok := n.(*ast.BasicLit); ok && cited.MatchString(text.Value) {
			in.report(f, text.Pos(), "a message names a page by its path: write 'polylog manual FOLDER/PAGE'")
		}
		return true
	})
}

// noInit forbids init functions, so that importing a package has no side effects.
func (in *inspector) noInit(f *file) {
	for _, d := range f.ast.Decls {
		if fn, ok := d.(*ast.FuncDecl); ok && fn.Recv == nil && fn.Name.Name == "init" {
			in.report(f, fn.Pos(), "func init: registration is explicit, in one table")
		}
	}
}

var leftover = regexp.MustCompile(`\b(TODO|FIXME|XXX|HACK)\b`)

// noLeftovers forbids comments that mark unfinished work, which belongs in an issue.
func (in *inspector) noLeftovers(f *file) {
	if under(f.name, "internal/testkit/tidy") {
		return // this package has to spell out the banned words
	}
	for _, group := range f.ast.Comments {
		for _, c := range group.List {
			if w := leftover.FindString(c.Text); w != "" {
				in.report(f, c.Pos(), "%s in a comment: finish it or file it", w)
			}
		}
	}
}

// proposes matches the names of the methods of Metadata that propose a command.
var proposes = regexp.MustCompile(`^(Alter|Bind$|Change|Clear|Copy[^R]|Create|Declare|Delete|End|Import|Prepare|Protect|Put|Set[A-Z]|Start|Subscribe|Unbind|Unsubscribe)`)

// noProposals checks that package web changes definitions only through package ops, which validates them.
func (in *inspector) noProposals(pkgPath string, f *file) {
	if f.test || !under(pkgPath, "internal/web") {
		return
	}
	aliases := map[string]bool{} // variables that were assigned a Metadata
	isMetadata := func(x ast.Expr) bool {
		if field, ok := x.(*ast.SelectorExpr); ok {
			return field.Sel.Name == "Metadata"
		}
		name, ok := x.(*ast.Ident)
		return ok && aliases[name.Name]
	}
	ast.Inspect(f.ast, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.AssignStmt:
			for i, value := range n.Rhs {
				if name, ok := n.Lhs[i].(*ast.Ident); ok && isMetadata(value) {
					aliases[name.Name] = true
				}
			}
		case *ast.SelectorExpr:
			if isMetadata(n.X) && proposes.MatchString(n.Sel.Name) {
				in.report(f, n.Pos(), "Metadata.%s proposes a change: call package ops, which has the one path for each definition", n.Sel.Name)
			}
		}
		return true
	})
}

// consoleUsesOps checks that the console reaches the broker only through package ops, which checks permissions: it
// neither imports the broker's packages nor takes the broker from its node.
func (in *inspector) consoleUsesOps(pkgPath string, f *file) {
	if f.test || !under(pkgPath, "internal/web/console") {
		return
	}
	const advice = "the console reaches the broker only through operations: add one to internal/ops"
	ast.Inspect(f.ast, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.ImportSpec:
			if under(strings.Trim(n.Path.Value, `"`), module+"/internal/broker") {
				in.report(f, n.Pos(), "imports %s: %s", n.Path.Value, advice)
			}
		case *ast.SelectorExpr:
			if n.Sel.Name == "Broker" {
				in.report(f, n.Pos(), "uses Broker: %s", advice)
			}
		}
		return true
	})
}
