package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"path"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/testkit/affected"
)

// importPrefix turns a folder of the repository into its import path, in every module.
const importPrefix = "github.com/polylog-mq/polylog/"

// output runs a command in dir and returns its standard output.
func output(ctx context.Context, dir, name string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, name, args...)
	var problems bytes.Buffer
	cmd.Dir, cmd.Stderr = dir, &problems
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, bytes.TrimSpace(problems.Bytes()))
	}
	return string(out), nil
}

// defaultBase returns the branch that a change will be merged into.
func defaultBase(ctx context.Context) string {
	for _, base := range []string{"origin/main", "main"} {
		if _, err := output(ctx, ".", "git", "rev-parse", "--verify", base); err == nil {
			return base
		}
	}
	return "HEAD"
}

// changedFiles returns the files that were changed since the branch left base, committed or not.
func changedFiles(ctx context.Context, base string) ([]string, error) {
	tracked, err := output(ctx, ".", "git", "diff", "--name-only", "--no-renames", "-z", "--merge-base", base, "--")
	if err != nil {
		return nil, err
	}
	untracked, err := output(ctx, ".", "git", "ls-files", "--others", "--exclude-standard", "-z")
	return strings.FieldsFunc(tracked+untracked, func(r rune) bool { return r == 0 }), err
}

// listPackages returns a module's packages, including those that do not compile.
func listPackages(ctx context.Context, module string) ([]affected.Package, error) {
	out, err := output(ctx, module, "go", "list", "-e",
		"-json=ImportPath,Imports,TestImports,XTestImports,EmbedFiles,TestGoFiles,XTestGoFiles", "./...")
	if err != nil {
		return nil, err
	}
	var packages []affected.Package
	for stream := json.NewDecoder(strings.NewReader(out)); stream.More(); {
		var listed struct {
			ImportPath                            string
			Imports, TestImports, XTestImports    []string
			EmbedFiles, TestGoFiles, XTestGoFiles []string
		}
		if err := stream.Decode(&listed); err != nil {
			return nil, fmt.Errorf("listing the packages of %s: %w", module, err)
		}
		p := affected.Package{Dir: strings.TrimPrefix(listed.ImportPath, importPrefix), Module: module}
		for _, imported := range slices.Concat(listed.Imports, listed.TestImports, listed.XTestImports) {
			if dir, ours := strings.CutPrefix(imported, importPrefix); ours {
				p.Imports = append(p.Imports, dir)
			}
		}
		for _, file := range listed.EmbedFiles {
			p.Embedded = append(p.Embedded, path.Join(p.Dir, file))
		}
		for _, file := range slices.Concat(listed.TestGoFiles, listed.XTestGoFiles) {
			p.Tests = append(p.Tests, path.Join(p.Dir, file))
		}
		packages = append(packages, p)
	}
	return packages, nil
}
