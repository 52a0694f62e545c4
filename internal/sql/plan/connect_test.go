package plan

import (
	"fmt"
	"testing"

	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// upgrading is a catalog of a cluster whose upgrade is not final.
type upgrading struct{ *memory }

func (upgrading) RunsLatest() bool { return false }

func TestWhichPlansReadConnectsRecords(t *testing.T) {
	const count = "CREATE OR REPLACE TABLE counts AS SELECT region, COUNT(*) AS n FROM customers GROUP BY region"
	m := shop(t)
	want := func(catalog Catalog, text, want string) *Plan {
		t.Helper()
		s, err := syntax.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		r, err := Statement(s, text, catalog, nil)
		if err != nil {
			t.Fatal(err)
		}
		source := r.Plan.Sources()[0]
		if got := fmt.Sprint(r.Plan.Version == Version, source.KeyFormat.Connect, source.ValueFormat.Connect); got != want {
			t.Errorf("%s: the latest version, the key's flag and the value's are %s, want %s", text, got, want)
		}
		return r.Plan
	}
	want(m, count, "true true true")
	want(upgrading{m}, "SELECT * FROM customers", "true true true")
	stored := want(upgrading{m}, count, "false false false")
	if _, err := m.execute(count); err != nil {
		t.Fatal(err)
	}
	want(m, count, "true true true")
	m.queries[0].Plan = stored
	want(m, count, "true false true")
	want(m, "CREATE TABLE copied AS SELECT * FROM counts", "false false false")
}
