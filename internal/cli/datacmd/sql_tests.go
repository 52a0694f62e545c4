package datacmd

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/cli/sqlscript"
)

// sqlTestResult is the outcome of one test, or the reason why a file's tests cannot be run.
type sqlTestResult struct {
	File      string   `json:"file" yaml:"file"`
	Test      string   `json:"test,omitempty" yaml:"test,omitempty"`
	Passed    bool     `json:"passed" yaml:"passed"`
	Error     string   `json:"error,omitempty" yaml:"error,omitempty"`
	Unchecked []string `json:"unchecked,omitempty" yaml:"unchecked,omitempty"`
	Notes     []string `json:"notes,omitempty" yaml:"notes,omitempty"`
}

func (a *app) sqlTestCommand() *cobra.Command {
	var strict bool
	cmd := &cobra.Command{
		Use: "test FILE...", Short: "Run SQL test files, without a server", Args: command.Args(1, -1),
		Long: "Run SQL test files, without a server. A folder stands for its *.sql files.\n\n" +
			"  --@test: large orders pass\n" +
			"  CREATE STREAM orders (id INT KEY, total INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');\n" +
			"  CREATE STREAM large AS SELECT * FROM orders WHERE total > 100;\n" +
			"  INSERT INTO orders VALUES (1, 5);\n" +
			"  INSERT INTO orders VALUES (2, 250);\n" +
			"  ASSERT VALUES large (id, total) VALUES (2, 250);\n\n" +
			"Each test starts empty. ASSERT VALUES checks the next record, ASSERT NULL VALUES name KEY (...) a tombstone, and\n" +
			"ASSERT STREAM or TABLE a definition. RUN SCRIPT includes the statements under test. With --@expected.message: TEXT,\n" +
			"the test must fail with an error that contains the text.",
		Example: "  polylog sql test pipeline_test.sql\n  polylog sql test tests/ --strict",
		RunE: func(cmd *cobra.Command, paths []string) error {
			if err := a.checkFormat(); err != nil {
				return err
			}
			var results []sqlTestResult
			for _, path := range paths {
				results = append(results, runSQLTests(path, strict)...)
				if err := cmd.Context().Err(); err != nil {
					return err
				}
			}
			if err := a.Show(results, func(w io.Writer, _ bool) error { return writeSQLTests(w, results) }); err != nil {
				return err
			}
			if failed := failedSQLTests(results); failed > 0 {
				return fmt.Errorf("%d of %s failed", failed, command.Plural(len(results), "test"))
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&strict, "strict", false, "fail a test if a query has written records that no ASSERT checked")
	return a.FormatFlag(cmd)
}

// runSQLTests runs the tests of a file, or of a folder's *.sql files.
func runSQLTests(path string, strict bool) (results []sqlTestResult) {
	entries, err := os.ReadDir(path)
	if err != nil {
		return runSQLTestFile(path, strict)
	}
	for _, entry := range entries {
		if !entry.IsDir() && strings.EqualFold(filepath.Ext(entry.Name()), ".sql") {
			results = append(results, runSQLTestFile(filepath.Join(path, entry.Name()), strict)...)
		}
	}
	if len(results) == 0 {
		return []sqlTestResult{{File: path, Error: "the folder has no *.sql files"}}
	}
	return results
}

func runSQLTestFile(path string, strict bool) (results []sqlTestResult) {
	script, err := sqlscript.ReadFile(path)
	var tests []*sqlscript.Test
	if err == nil {
		tests, err = script.Tests()
	}
	if err != nil {
		return []sqlTestResult{{File: path, Error: err.Error()}}
	}
	for _, test := range tests {
		o := test.Run(time.Now())
		if strict && o.Err == nil && len(o.Unchecked) > 0 {
			o.Err = errors.New("--strict requires an ASSERT for every record that a query writes")
		}
		r := sqlTestResult{File: path, Test: test.Name, Passed: o.Err == nil, Unchecked: o.Unchecked, Notes: o.Notes}
		if o.Err != nil {
			r.Error = o.Err.Error()
		}
		results = append(results, r)
	}
	return results
}

func failedSQLTests(results []sqlTestResult) (n int) {
	for i := range results {
		if !results[i].Passed {
			n++
		}
	}
	return n
}

func writeSQLTests(w io.Writer, results []sqlTestResult) error {
	var b strings.Builder
	for i := range results {
		r, verdict := &results[i], "FAIL"
		if r.Passed {
			verdict = "ok"
		}
		fmt.Fprintf(&b, "%-4s  %s%s\n", verdict, r.File, command.TextIf(": "+r.Test, r.Test != ""))
		for _, detail := range slices.Concat([]string{r.Error}, r.Unchecked, r.Notes) {
			for line := range strings.Lines(detail) {
				fmt.Fprintf(&b, "      %s\n", strings.TrimSuffix(line, "\n"))
			}
		}
	}
	if failedSQLTests(results) == 0 {
		fmt.Fprintf(&b, "%s passed\n", command.Plural(len(results), "test"))
	}
	_, err := io.WriteString(w, b.String())
	return err
}
