package redis

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/compat"
)

const matrixFile = "../../../docs/reference/redis.md"

// TestSupportMatrix compares the table in the documentation with the one in the code. Run with
// -rewrite to update it.
func TestSupportMatrix(t *testing.T) {
	doc, err := os.ReadFile(matrixFile)
	if err != nil {
		t.Fatal(err)
	}
	begin := []byte("<!-- generated from internal/protocol/redis/commands.go: begin -->\n")
	end := []byte("<!-- generated from internal/protocol/redis/commands.go: end -->\n")
	head, rest, ok1 := bytes.Cut(doc, begin)
	old, tail, ok2 := bytes.Cut(rest, end)
	switch want := matrix(); {
	case !ok1 || !ok2:
		t.Fatalf("%s has lost the marks around its generated part", matrixFile)
	case string(old) == want:
	case !*rewrite:
		t.Fatalf("%s is out of date: go test ./internal/protocol/redis -run SupportMatrix -rewrite", matrixFile)
	default:
		if err := os.WriteFile(matrixFile, slices.Concat(head, begin, []byte(want), end, tail), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// matrix lists the commands by the permission that they need.
func matrix() string {
	names := map[string][]string{}
	for _, c := range newTable().all() {
		rows := []*command{c}
		for i := range c.subs {
			if c.subs[i].name != "help" {
				rows = append(rows, &c.subs[i])
			}
		}
		if c.subs != nil && c.run == nil {
			rows = rows[1:]
		}
		for _, r := range rows {
			needs := "none"
			if r.needs != 0 {
				needs = r.needs.String() + " topic"
			}
			if r.onChannels != 0 {
				needs = r.onChannels.String() + " channel"
			}
			if r.cluster != 0 {
				needs = r.cluster.String() + " cluster"
			}
			names[needs] = append(names[needs], strings.ToUpper(strings.ReplaceAll(r.full, "|", " ")))
		}
	}
	var b strings.Builder
	b.WriteString("\n| permission | commands |\n|---|---|\n")
	for _, needs := range slices.Sorted(maps.Keys(names)) {
		fmt.Fprintf(&b, "| %s | `%s` |\n", needs, strings.Join(names[needs], "`, `"))
	}
	return b.String() + "\n"
}

// No released command is removed.
func TestNoCommandLeaves(t *testing.T) {
	table := newTable()
	var has []string
	for _, c := range table.all() {
		has = append(has, c.full)
		for i := range c.subs {
			has = append(has, c.subs[i].full)
		}
	}
	compat.Keep(t, "../../testkit/compat/redis.txt", has, *rewrite)
}

// Every row of the command table has all required fields.
func TestTableIsSound(t *testing.T) {
	for _, c := range newTable().all() {
		for _, x := range append([]command{*c}, c.subs...) {
			if x.arity == 0 || x.group == "" || x.since == "" || x.summary == "" || (x.run == nil) != (x.subs != nil) && x.name != "command" {
				t.Errorf("%s lacks something", x.full)
			}
			if (x.keys.step != 0 || x.keys.of != nil) != (x.needs != 0) {
				t.Errorf("%s has keys and needs no permission, or the other way round", x.full)
			}
		}
	}
}
