package plan

import (
	"fmt"
	"testing"

	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

func TestWhichPlansReadConnectsRecords(t *testing.T) {
	const count = "CREATE OR REPLACE TABLE counts AS SELECT region, COUNT(*) AS n FROM customers GROUP BY region"
	m := shop(t)
	want := func(text, want string) *Plan {
		t.Helper()
		s, err := syntax.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		r, err := Statement(s, text, m, nil)
		if err != nil {
			t.Fatal(err)
		}
		source := r.Plan.Sources()[0]
		if got := fmt.Sprint(r.Plan.Version == formsVersion, source.KeyFormat.Connect, source.ValueFormat.Connect); got != want {
			t.Errorf("%s: the latest version, the key's flag and the value's are %s, want %s", text, got, want)
		}
		return r.Plan
	}
	want("SELECT * FROM customers", "true true true")
	stored := want(count, "true true true")
	// Release 1.0.0 has stored the plan without the flags.
	source := stored.Sources()[0]
	stored.Version, source.KeyFormat.Connect, source.ValueFormat.Connect = standardVersion, false, false
	if _, err := m.execute(count); err != nil {
		t.Fatal(err)
	}
	want(count, "true true true")
	m.queries[0].Plan = stored
	want(count, "true false true")
	want("CREATE TABLE copied AS SELECT * FROM counts", "false false false")
}
