package affected

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestChoose(t *testing.T) {
	repo := fstest.MapFS{
		"web/pages_test.go":       {Data: []byte(`read("../docs/reference/metrics.md")`)},
		"test/helm/chart_test.go": {Data: []byte(`const chart = "../../packaging/helm"`)},
	}
	packages := []Package{
		{Dir: "store/wal", Module: "."},
		{Dir: "store", Module: ".", Imports: []string{"store/wal", "deleted"}},
		{Dir: "web", Module: ".", Imports: []string{"store"}, Embedded: []string{"web/static/app.js"}, Tests: []string{"web/pages_test.go"}},
		{Dir: "server", Module: ".", Imports: []string{"web"}},
		{Dir: "docs", Module: ".", Embedded: []string{"docs/reference/metrics.md"}},
		{Dir: "cmd", Module: ".", Imports: []string{"docs"}},
		{Dir: "test/harness", Module: "test", Imports: []string{"store"}},
		{Dir: "test/helm", Module: "test", Imports: []string{"test/harness"}, Tests: []string{"test/helm/chart_test.go"}},
	}
	for _, c := range []struct{ changed, lint, test string }{
		{"", "", ""},
		{"store/wal/sync.go", "store/wal", "store/wal store"},
		{"store/read.go", "store", "store web"},
		{"store/read_test.go", "store", "store"},
		{"store/wal/testdata/golden.go", "", "store/wal"},
		{"store/read.go store/testdata/a.txt", "store", "store web"},
		{"web/static/app.js", "", "web server"},
		{"deleted/file.go", "", "store"},
		{"docs/reference/metrics.md", "", "web docs cmd"},
		{"docs/format/wal.md", "", "docs"},
		{"packaging/helm/templates/service.yaml", "", "test/helm"},
		{"test/harness/ports.go", "test/harness", "test/harness test/helm"},
		{"test/go.sum", "test/harness test/helm", "test/harness test/helm"},
		{".golangci.yml", "store/wal store web server docs cmd test/harness test/helm", ""},
	} {
		choice, err := Choose(repo, packages, strings.Fields(c.changed))
		if lint, test := folders(choice.Lint), folders(choice.Test); err != nil || lint != c.lint || test != c.test {
			t.Errorf("after %q: lint %q, test %q, error %v; want %q and %q", c.changed, lint, test, err, c.lint, c.test)
		}
	}
}

func folders(packages []Package) string {
	var dirs []string
	for _, p := range packages {
		dirs = append(dirs, p.Dir)
	}
	return strings.Join(dirs, " ")
}
