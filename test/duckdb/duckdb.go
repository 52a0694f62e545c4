// Package duckdb runs DuckDB's command line, which gives tests an answer that is independent of Polylog.
package duckdb

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// Run runs statements in a folder, and returns their rows as lines with "|" between columns. It
// downloads no extension.
func Run(dir, script string) (string, error) {
	cmd := exec.Command("duckdb", "-init", os.DevNull, "-batch", "-bail", "-noheader", "-list")
	var errs strings.Builder
	cmd.Dir, cmd.Stderr = dir, &errs
	cmd.Stdin = strings.NewReader("SET autoinstall_known_extensions = false; SET threads = 1;\n" + script + ";\n")
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("duckdb: %w: %s", err, &errs)
	}
	return strings.TrimSpace(string(out)), nil
}
