package amqp

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the generated parts of docs/reference/amqp.md")

func TestTableIsSound(t *testing.T) {
	if !slices.IsSortedFunc(methods, func(a, b methodRow) int { return int(a.id) - int(b.id) }) {
		t.Error("the table is not ordered by id")
	}
	seen := map[wire.ID]bool{}
	for i := range methods {
		r := &methods[i]
		if seen[r.id] || wire.New(r.id) == nil {
			t.Errorf("%s occurs twice, or does not exist", r.id)
		}
		seen[r.id] = true
		if (r.connection == nil) == (r.channel == nil) && r.id != wire.IDChannelOpen {
			t.Errorf("%s has no handler, or two", r.id)
		}
		touches := strings.HasPrefix(r.id.String(), "exchange.") || strings.HasPrefix(r.id.String(), "queue.")
		if touches && len(r.needs) == 0 {
			t.Errorf("%s needs no permission", r.id)
		}
	}
}

const matrixFile = "../../../docs/reference/amqp.md"

// TestSupportMatrix compares the table in the documentation with the one in the code. Run with
// -rewrite to update it. Package rabbit's TestPermissions holds the handlers to that table.
func TestSupportMatrix(t *testing.T) {
	doc, err := os.ReadFile(matrixFile)
	if err != nil {
		t.Fatal(err)
	}
	const begin, end = "<!-- generated from internal/protocol/amqp/api.go: begin -->\n",
		"<!-- generated from internal/protocol/amqp/api.go: end -->\n"
	head, rest, ok1 := bytes.Cut(doc, []byte(begin))
	_, tail, ok2 := bytes.Cut(rest, []byte(end))
	if !ok1 || !ok2 {
		t.Fatalf("%s has lost the marks around its table of methods", matrixFile)
	}
	out := slices.Concat(head, []byte(begin+matrix()+end), tail)
	if bytes.Equal(out, doc) {
		return
	}
	if !*rewrite {
		t.Fatalf("%s is out of date: go test ./internal/protocol/amqp -run SupportMatrix -rewrite", matrixFile)
	}
	if err := os.WriteFile(matrixFile, out, 0o644); err != nil {
		t.Fatal(err)
	}
}

func matrix() string {
	var b strings.Builder
	b.WriteString("\n| Id | Method | Permissions |\n|---|---|---|\n")
	for _, r := range methods {
		needs := make([]string, 0, len(r.needs))
		for _, p := range r.needs {
			needs = append(needs, fmt.Sprintf("%s %s", p.action, strings.Replace(p.on.String(), "topic", "queue", 1)))
		}
		fmt.Fprintf(&b, "| %d, %d | %s | %s |\n", r.id.Class(), r.id.Number(), r.id, strings.Join(needs, ", "))
	}
	return b.String() + "\n"
}
