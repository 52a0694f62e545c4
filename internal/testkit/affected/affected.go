// Package affected chooses the packages that `make check` lints and tests after a change.
//
// The choice is a compromise for speed. It follows imports for one step only, because nearly
// every package depends on the lower layers; `make test` and CI run everything.
package affected

import (
	"io/fs"
	"path"
	"slices"
	"strings"
)

// Package is a Go package of the repository. All paths are relative to the repository's root.
type Package struct {
	Dir string
	// Module is the folder of the package's go.mod, "." for the main module.
	Module string
	// Imports has the folders of the repository's packages that its code or tests import.
	Imports []string
	// Embedded has the files that are compiled into it, and Tests its test files.
	Embedded, Tests []string
}

// Choice says what to check. Both lists are in the order of the given packages.
type Choice struct{ Lint, Test []Package }

// linterSettings is the file whose change can make any package fail the linter.
const linterSettings = ".golangci.yml"

// manualFolder is a package, but the tests of other packages read its pages too.
const manualFolder = "docs"

// Choose returns what to check after the given files were changed, added or deleted.
//
// A package is linted if one of its Go files changed. It is tested if a file in its folder
// changed, if it imports a package of its module whose code changed, or if one of its tests
// names a changed file that belongs to no package or is a page of the manual. A change of
// go.mod or go.sum counts as a change of all the module's packages.
//
// The only errors are those of reading test files from repo.
func Choose(repo fs.FS, packages []Package, changed []string) (Choice, error) {
	c := classify(packages, changed)
	var choice Choice
	for _, p := range packages {
		if c.goFiles[p.Dir] || c.modules[p.Module] || slices.Contains(changed, linterSettings) {
			choice.Lint = append(choice.Lint, p)
		}
		named, err := namesAny(repo, p.Tests, c.outside)
		if err != nil {
			return Choice{}, err
		}
		imports := slices.ContainsFunc(p.Imports, func(dir string) bool { return c.code[dir] == p.Module })
		if named || imports || c.anyFiles[p.Dir] || c.modules[p.Module] {
			choice.Test = append(choice.Test, p)
		}
	}
	return choice, nil
}

// changes sorts changed files by their effect. The keys are folders.
type changes struct {
	modules, goFiles, anyFiles map[string]bool
	// code has the module of each package whose importers can notice the change.
	code map[string]string
	// outside has the names by which tests would refer to the files outside all packages.
	outside []string
}

func classify(packages []Package, changed []string) changes {
	c := changes{modules: map[string]bool{}, goFiles: map[string]bool{}, anyFiles: map[string]bool{}, code: map[string]string{}}
	for _, file := range changed {
		dir, name := path.Dir(file), path.Base(file)
		if name == "go.mod" || name == "go.sum" {
			c.modules[dir] = true
			continue
		}
		isGo := path.Ext(name) == ".go" && !strings.Contains(file, "/testdata/")
		if isGo && !strings.HasSuffix(name, "_test.go") {
			c.code[dir] = moduleOf(packages, file) // also if the whole package was deleted
		}
		owner := ownerOf(packages, file)
		if owner == nil || owner.Dir == manualFolder {
			c.outside = append(c.outside, namesOf(file)...)
		}
		if owner == nil {
			continue
		}
		c.anyFiles[owner.Dir] = true
		c.goFiles[owner.Dir] = c.goFiles[owner.Dir] || isGo
		if slices.Contains(owner.Embedded, file) {
			c.code[owner.Dir] = owner.Module
		}
	}
	return c
}

// ownerOf returns the innermost package whose folder contains the file, or nil.
func ownerOf(packages []Package, file string) (owner *Package) {
	for i, p := range packages {
		if strings.HasPrefix(file, p.Dir+"/") && (owner == nil || len(p.Dir) > len(owner.Dir)) {
			owner = &packages[i]
		}
	}
	return owner
}

func moduleOf(packages []Package, file string) string {
	for _, p := range packages {
		if strings.HasPrefix(file, p.Module+"/") {
			return p.Module
		}
	}
	return "."
}

// namesOf returns the ends of the string literals that would name a file, or a folder around it.
// A folder at the top of the repository is too common a word.
func namesOf(file string) []string {
	names := []string{`"` + path.Base(file) + `"`, file + `"`}
	for dir := path.Dir(file); strings.Contains(dir, "/"); dir = path.Dir(dir) {
		names = append(names, dir+`"`, dir+`/"`, dir+`/*`)
	}
	return names
}

// namesAny reports whether any of the files contains any of the names.
func namesAny(repo fs.FS, files, names []string) (bool, error) {
	if len(names) == 0 {
		return false, nil
	}
	for _, file := range files {
		content, err := fs.ReadFile(repo, file)
		if err != nil {
			return false, err
		}
		text := string(content)
		if slices.ContainsFunc(names, func(name string) bool { return strings.Contains(text, name) }) {
			return true, nil
		}
	}
	return false, nil
}
