package main

import (
	"strings"
	"testing"
)

// TestQueuesAllOrNothing: one queue that cannot be deleted or purged keeps the
// command from touching the others.
func TestQueuesAllOrNothing(t *testing.T) {
	p := start(t)
	p.want("queue create a b", "")
	p.publish("a", "one")
	p.publish("b", "two")
	for line, want := range map[string]string{
		"queue delete a nope":         "nope",
		"queue purge a nope":          "nope",
		"queue delete c b":            "no queue",
		"queue delete a b --if-empty": "queue a has 1 message",
	} {
		out, errs, code := p.run("", strings.Fields(line)...)
		if code == 0 || out != "" || !strings.Contains(errs, want) {
			t.Errorf("polylog %s: exit %d, %q, %q, want %q", line, code, out, errs, want)
		}
		p.want("queue describe a", "", "ready                1")
		p.want("queue describe b", "", "ready                1")
	}
	p.want("queue purge a", "", "queue a purged of 1 message")
	p.want("queue delete a b", "", "queue a deleted", "queue b deleted, with 1 message")
}
