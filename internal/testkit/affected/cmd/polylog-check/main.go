// Command polylog-check is `make check`: it lints and tests what has changed. It runs at the
// repository's root, and its arguments are the folders of the Go modules. It only chooses the
// packages; the Makefile's targets do the work.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/polylog-mq/polylog/internal/testkit/affected"
)

// testTargets names the target that tests each module. A module without one is only linted.
var testTargets = map[string]string{".": "test", "test": "e2e", "examples": "examples", "bench": "bench-test"}

func main() {
	base := flag.String("base", "", "check the changes since this commit (default: origin/main, or else main)")
	flag.Parse()
	if err := check(context.Background(), *base, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "check:", err)
		os.Exit(1)
	}
}

func check(ctx context.Context, base string, modules []string) error {
	if base == "" {
		base = defaultBase(ctx)
	}
	changed, err := changedFiles(ctx, base)
	if err != nil {
		return err
	}
	if len(changed) == 0 {
		fmt.Fprintf(os.Stdout, "check: nothing has changed since %s; BASE=HEAD~1 checks the last commit\n", base)
		return nil
	}
	var packages []affected.Package
	for _, module := range modules {
		listed, err := listPackages(ctx, module)
		if err != nil {
			return err
		}
		packages = append(packages, listed...)
	}
	choice, err := affected.Choose(os.DirFS("."), packages, changed)
	if err != nil {
		return err
	}
	fmt.Fprintf(os.Stdout, "check: files changed since %s: %d; packages to lint: %d, to test: %d\n",
		base, len(changed), len(choice.Lint), len(choice.Test))
	for _, args := range steps(choice, modules) {
		cmd := exec.CommandContext(ctx, "make", append([]string{"--no-print-directory"}, args...)...)
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("make %s failed: %w", args[0], err)
		}
	}
	fmt.Fprintln(os.Stdout, "check: passed")
	return nil
}

// steps returns the arguments of each call of make, the quickest first.
func steps(choice affected.Choice, modules []string) [][]string {
	calls := [][]string{{"rules"}}
	for _, module := range modules {
		if list := patterns(choice.Lint, module); list != "" {
			calls = append(calls, []string{"golangci", "MODULES=" + module, "PACKAGES=" + list})
		}
	}
	for _, module := range modules {
		if list := patterns(choice.Test, module); list != "" && testTargets[module] != "" {
			calls = append(calls, []string{testTargets[module], "PACKAGES=" + list})
		}
	}
	return calls
}

// patterns returns those of the packages that are in a module, as paths from its folder.
func patterns(packages []affected.Package, module string) string {
	var list []string
	for _, p := range packages {
		if p.Module == module {
			list = append(list, "./"+strings.TrimPrefix(p.Dir+"/", module+"/"))
		}
	}
	return strings.Join(list, " ")
}
