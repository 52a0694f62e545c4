package sqlcases

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// unexplained is the reason that -rewrite gives to a new exception.
const unexplained = "not examined yet"

// Main is the command: it runs the cases that the arguments select, each on a new backend, and
// fails if an outcome differs from the list of exceptions.
func Main(args []string, newBackend func() (Backend, error)) error {
	flags := flag.NewFlagSet("sqlcases [flags] [FILE | FILE#N]...", flag.ContinueOnError)
	folder := flags.String("suite", os.Getenv("SQL_SUITE"), "the folder with the cases")
	listPath := flags.String("list", "suites/sqlcases/exceptions.txt", "the list of exceptions")
	verbose := flags.Bool("v", false, "print the statements of each failing case and why it fails, also if it is listed")
	rewrite := flags.Bool("rewrite", false, "update the list with the outcomes of the selected cases")
	if err := flags.Parse(args); err != nil {
		return err
	}
	cases, err := selectCases(*folder, flags.Args())
	if err != nil {
		return err
	}
	list, err := readList(*listPath)
	if err != nil {
		return err
	}
	passed, changed := 0, 0
	for _, c := range cases {
		failure, reason := check(&c, newBackend), list.reasons[c.id]
		switch {
		case failure == nil && reason != "":
			fmt.Printf("PASS %s, which is listed as: %s\n", c.id, reason)
		case failure != nil && *verbose:
			fmt.Printf("FAIL %s (%s): %v\n\t%s\n", c.id, c.Name, failure, strings.Join(c.Statements, "\n\t"))
		case failure != nil && reason == "":
			firstLine, _, _ := strings.Cut(failure.Error(), "\n")
			fmt.Printf("FAIL %s: %.200s\n", c.id, firstLine)
		}
		if (failure == nil) != (reason == "") {
			changed++
		}
		delete(list.reasons, c.id)
		if failure == nil {
			passed++
		} else {
			list.reasons[c.id] = cmp.Or(reason, unexplained)
		}
	}
	fmt.Printf("%d of %d cases pass\n", passed, len(cases))
	if *rewrite {
		return list.write(*listPath)
	} else if changed > 0 {
		return fmt.Errorf("%d outcomes differ from %s: correct the engine, or run with -rewrite and give the reasons there", changed, *listPath)
	}
	return nil
}

// selectCases loads the cases that have one of the names, or all if there are no names.
func selectCases(folder string, names []string) (selected []testCase, err error) {
	paths, err := filepath.Glob(filepath.Join(folder, "*.json"))
	if err != nil || folder == "" || len(paths) == 0 {
		return nil, errors.New("the cases are not part of this repository: set SQL_SUITE to the folder with the JSON files of ksqlDB's query validation tests")
	}
	for _, path := range paths {
		file := strings.TrimSuffix(filepath.Base(path), ".json")
		if len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name+"#", file+"#") }) {
			continue
		}
		cases, err := load(path)
		if err != nil {
			return nil, err
		}
		for _, c := range cases {
			if len(names) == 0 ||
				slices.ContainsFunc(names, func(name string) bool { return name == file || strings.HasPrefix(c.id+"/", name+"/") }) {
				selected = append(selected, c)
			}
		}
	}
	if len(selected) == 0 {
		return nil, fmt.Errorf("%s has no case named %s", folder, strings.Join(names, " or "))
	}
	return selected, nil
}

// exceptions is the list of the cases that do not pass: a name and a reason on each line.
type exceptions struct {
	comments []string
	reasons  map[string]string
}

func readList(path string) (exceptions, error) {
	list := exceptions{reasons: map[string]string{}}
	content, err := os.ReadFile(path)
	for line := range strings.Lines(string(content)) {
		if id, reason, _ := strings.Cut(strings.TrimSpace(line), " "); id == "#" {
			list.comments = append(list.comments, line)
		} else if id != "" {
			list.reasons[id] = cmp.Or(reason, unexplained)
		}
	}
	return list, err
}

func (e exceptions) write(path string) error {
	var lines []string
	for id, reason := range e.reasons {
		lines = append(lines, id+" "+reason+"\n")
	}
	slices.Sort(lines)
	return os.WriteFile(path, []byte(strings.Join(append(e.comments, lines...), "")), 0o644)
}
