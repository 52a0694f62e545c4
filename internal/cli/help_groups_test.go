package cli

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/cli/command"
)

func TestHelpGroupsEveryCommand(t *testing.T) {
	var out strings.Builder
	code := (&App{Out: &out, Err: &out}).Run(t.Context(), []string{"--help"})
	help := out.String()
	if code != command.ExitOK || !strings.Contains(help, "Get started:\n  consume") || strings.Contains(help, "Additional Commands") {
		t.Errorf("exit code %d; every command must be in helpGroups:\n%s", code, help)
	}
}

// TestCommandsDocumented generates the manual's tables of commands.
func TestCommandsDocumented(t *testing.T) {
	const path, begin, end = "../../docs/reference/command-line.md", "<!-- commands -->\n", "\n<!-- end of commands -->"
	root := (&App{Out: io.Discard, Err: io.Discard}).root()
	strictVerbs(root)
	var tables strings.Builder
	for _, g := range root.Groups() {
		fmt.Fprintf(&tables, "\n| %s | purpose | verbs |\n|---|---|---|\n", g.ID)
		for _, cmd := range root.Commands() {
			if cmd.GroupID != g.ID {
				continue
			}
			var verbs []string
			for _, verb := range cmd.Commands() {
				if !verb.Hidden {
					verbs = append(verbs, verb.Name())
				}
			}
			fmt.Fprintf(&tables, "| `%s` | %s | %s |\n", cmd.Name(), cmd.Short, strings.Join(verbs, ", "))
		}
	}
	page, err := os.ReadFile(path)
	head, rest, _ := strings.Cut(string(page), begin)
	old, tail, marked := strings.Cut(rest, end)
	switch {
	case !marked:
		t.Fatalf("%s has no place for the commands (error: %v)", path, err)
	case *rewrite:
		if err := os.WriteFile(path, []byte(head+begin+tables.String()+end+tail), 0o600); err != nil {
			t.Fatal(err)
		}
	case old != tables.String():
		t.Errorf("%s is out of date: go test ./internal/cli -run CommandsDocumented -rewrite", path)
	}
}
