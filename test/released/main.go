// Command released runs the end-to-end tests of released commits against a newer binary. A list of
// names shows that a command or route still exists; these tests show that it still behaves the same.
//
//	go run ./released -binary ../bin/polylog COMMIT...
//
// It fails for a failed test that exceptions.txt does not list, and for an exception that no longer
// applies. It needs git's history.
package main

import (
	"context"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

//go:embed exceptions.txt
var exceptionsFile string

func main() {
	binary := flag.String("binary", "", "the binary under test")
	only := flag.String("only", "", "a regular expression that chooses among the names PACKAGE/TEST")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, *binary, *only, flag.Args())
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, binary, only string, commits []string) error {
	if binary == "" || len(commits) == 0 {
		return errors.New("usage: released -binary PATH [-only REGEXP] COMMIT [COMMIT ...]")
	}
	binary, badPath := filepath.Abs(binary)
	_, missing := os.Stat(binary)
	chosen, badPattern := regexp.Compile(only)
	exceptions, badFile := parseExceptions(exceptionsFile)
	if err := errors.Join(badPath, missing, badPattern, badFile); err != nil {
		return err
	}
	var problems []string
	for _, commit := range commits {
		r := &release{commit: commit, binary: binary, exceptions: exceptions[commit]}
		found, err := r.check(ctx, chosen)
		if err != nil {
			return fmt.Errorf("running the tests of %s: %w", commit, err)
		}
		for _, problem := range found {
			problems = append(problems, commit+" "+problem)
		}
	}
	if len(problems) > 0 {
		slices.Sort(problems)
		return fmt.Errorf("\n%s\nrestore the released behaviour, or update test/released/exceptions.txt", strings.Join(problems, "\n"))
	}
	return nil
}
