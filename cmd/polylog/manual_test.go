package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/docs"
	"github.com/polylog-mq/polylog/internal/cli"
)

func TestManualCommand(t *testing.T) {
	for _, c := range []struct {
		args, want string
		code       int
	}{
		{"", "Install [start/install]", 0},
		{"operate/damage", "## Rebuilding a node", 0},
		{"docs/operate/damage.md#missing-records", "# Repair damaged files › Missing records [operate/damage#missing-records]", 0},
		{"kafka.advertise --limit 1", "setting: kafka.advertise\n", 0},
		{"undo a deletion -o json", `"name": "guide/deleting#undo-a-deletion"`, 0},
		{"zyzzyva", "'polylog manual' lists the pages", 1},
		{"queue --limit 0", "--limit must be at least 1", 2},
		{"queue --site folder", "takes no words", 2},
		{"--site main.go", "writing the site", 1},
	} {
		var out bytes.Buffer
		app := &cli.App{Manual: docs.Pages, Out: &out, Err: &out}
		code := app.Run(t.Context(), strings.Fields("manual "+c.args))
		if code != c.code || !strings.Contains(out.String(), c.want) {
			t.Errorf("manual %s: exit code %d, want %d and %q in\n%.1000s", c.args, code, c.code, c.want, &out)
		}
	}
}
