package cli

import (
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/cli/command"
)

// A command with several names changes nothing if any one of them is invalid.
func TestAllOrNothing(t *testing.T) {
	s := serve(t)
	s.ok("", "topic", "create", "a", "b", "c")
	s.ok("", "group", "seek", "g", "--topic", "a", "--to", "start")
	state := func() string {
		return s.ok("", "topic", "list", "-o", "wide") + s.ok("", "topic", "describe", "a") + s.ok("", "group", "list")
	}
	before := state()
	for line, want := range map[string]struct {
		code int
		text string
	}{
		"topic delete a nope":                   {command.ExitNotFound, "topic nope: "},
		"topic delete a nope --dry-run":         {command.ExitNotFound, "topic nope: "},
		"topic create d a":                      {command.ExitRefused, "topic a: "},
		"topic create d /":                      {command.ExitRefused, "topic /: "},
		"topic alter a nope -c retention.ms=1":  {command.ExitNotFound, "topic nope: "},
		"topic alter a -c retention.ms=1 -p 1":  {command.ExitRefused, "INVALID_PARTITIONS"},
		"group delete g nope":                   {command.ExitNotFound, "group nope: "},
		"group delete g --topic a --topic nope": {command.ExitNotFound, "topic nope: "},
	} {
		out, errs, code := s.run("", strings.Fields(line)...)
		if code != want.code || out != "" || !strings.Contains(errs, want.text) {
			t.Errorf("polylog %s: exit %d, %q, %q; want %d with %q", line, code, out, errs, want.code, want.text)
		}
		if after := state(); after != before {
			t.Fatalf("polylog %s changed something:\n%s\nwas\n%s", line, after, before)
		}
	}
	if out := s.ok("", "topic", "create", "a", "d", "--if-not-exists"); out != "topic a exists already\ntopic d created\n" {
		t.Errorf("--if-not-exists: %q", out)
	}
	if out := s.ok("", "topic", "delete", "c", "c", "--permanent"); out != "topic c deleted\n" {
		t.Errorf("named twice: %q", out)
	}
}

// Trimming to an offset that only some partitions have reached deletes the same records as the
// dry run reports.
func TestTrimUnevenPartitions(t *testing.T) {
	s := serve(t)
	s.ok("", "topic", "create", "t", "-p", "3")
	s.ok("1\n2\n3\n", "produce", "t", "-p", "1")
	want := "partition 0: 0 offsets deleted, kept from 0\npartition 1: 2 offsets deleted, kept from 2\npartition 2: 0 offsets deleted, kept from 0\n"
	if out := s.ok("", "topic", "trim", "t", "--before", "2", "--dry-run"); strings.ReplaceAll(out, "would be ", "") != want {
		t.Errorf("dry run:\n%s", out)
	}
	if out := s.ok("", "topic", "trim", "t", "--before", "2"); out != want {
		t.Errorf("trim:\n%s", out)
	}
	s.ok("", "topic", "create", "compacted", "-c", "cleanup.policy=compact")
	s.ok("k:v\n", "produce", "compacted", "-k", ":")
	for _, args := range [][]string{{}, {"--dry-run"}} {
		out, errs, code := s.run("", append([]string{"topic", "trim", "compacted", "--before", "end"}, args...)...)
		if code != command.ExitRefused || out != "" || !strings.Contains(errs, "POLICY_VIOLATION") {
			t.Errorf("a compacted topic %v: exit %d, %q, %q", args, code, out, errs)
		}
	}
}
