package tidy

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// directRequirement matches a line of go.mod that requires a module without "// indirect".
	directRequirement = regexp.MustCompile(`(?m)^(?:\t|require )(\S+) v\S+$`)
	// dependencyList matches the places where ADR 1 names modules: the first cell of a row, and the line about tests.
	dependencyList = regexp.MustCompile("(?m)^(\\| `[^|]*|Only for tests: .*)")
	quoted         = regexp.MustCompile("`([^`]+)`")
)

// compareDependencies returns the modules that only go.mod names, and those that only ADR 1 names.
// The ADR leaves out the prefix "github.com/".
func compareDependencies(goMod, adr string) (missing, stale []string) {
	for _, list := range dependencyList.FindAllString(adr, -1) {
		for _, m := range quoted.FindAllStringSubmatch(list, -1) {
			stale = append(stale, m[1])
		}
	}
	for _, m := range directRequirement.FindAllStringSubmatch(goMod, -1) {
		name := strings.TrimPrefix(m[1], "github.com/")
		if i := slices.Index(stale, name); i >= 0 {
			stale = slices.Delete(stale, i, i+1)
		} else {
			missing = append(missing, name)
		}
	}
	return missing, stale
}

func TestEveryDependencyHasARow(t *testing.T) {
	const page = "docs/adr/0001-structure-and-dependencies.md"
	goMod, err := os.ReadFile("../../../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	adr, err := os.ReadFile("../../../" + page)
	if err != nil {
		t.Fatal(err)
	}
	missing, stale := compareDependencies(string(goMod), string(adr))
	for _, name := range missing {
		t.Errorf("%s: add a row that says what %s is for", page, name)
	}
	for _, name := range stale {
		t.Errorf("%s: remove %s, which go.mod does not require directly", page, name)
	}
}

func TestDependencyWithoutARowIsFound(t *testing.T) {
	const goMod = "go 1.26.0\n\nrequire example.org/alone v1.0.0\n\nrequire (\n" +
		"\tgithub.com/a/listed v1.0.0\n\tgithub.com/a/listed/sub v1.0.0\n\tgithub.com/a/tests v1.0.0\n" +
		"\tgithub.com/a/deep v1.0.0 // indirect\n)\n"
	const adr = "| `a/listed`, `a/gone` | instead of `example.org/alone` |\n\nOnly for tests: `a/tests`.\n"
	missing, stale := compareDependencies(goMod, adr)
	if !slices.Equal(missing, []string{"example.org/alone", "a/listed/sub"}) || !slices.Equal(stale, []string{"a/gone"}) {
		t.Errorf("missing are %v, and stale %v", missing, stale)
	}
}
