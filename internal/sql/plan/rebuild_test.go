package plan

import (
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

func TestTablesOverCapturedTablesAreRebuiltByDefault(t *testing.T) {
	m := shop(t)
	planned := func(text string) (*Result, error) {
		s, err := syntax.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		return Statement(s, text, withSource{m}, nil)
	}
	r, err := planned("CREATE TABLE ids FROM CONNECTOR shop TABLE 'public.ids'")
	if err != nil {
		t.Fatal(err)
	}
	m.relations["IDS"], m.queries = r.Relation, []Query{{ID: "CAPTURE", Plan: r.Plan}}
	for _, text := range []string{
		"CREATE TABLE twice AS SELECT id, id * 2 AS n FROM ids",
		"CREATE TABLE mixed AS SELECT ids.id AS id, credit AS n FROM ids JOIN customers c ON ids.id = c.id",
		"CREATE TABLE t AS SELECT id, n FROM twice",
	} {
		if _, err := m.execute(text); err != nil {
			t.Fatal(err)
		}
	}
	const replace = "CREATE OR REPLACE TABLE "
	for text, want := range map[string]string{
		replace + "t AS SELECT id, n FROM twice":                                                     "supersedes Q3,",
		replace + "t AS SELECT t.id AS id, n FROM (SELECT * FROM twice) t JOIN ids ON t.id = ids.id": "supersedes Q3,",
		replace + "t WITH (REBUILD=false) AS SELECT id, n FROM twice":                                "replaces Q3",
		replace + "t AS SELECT id, n FROM mixed":                                                     "add REBUILD=true",
		replace + "ids WITH (REBUILD=true) AS SELECT id, credit FROM customers":                      "cannot change where the rows come from",
		"REFRESH ids": "supersedes CAPTURE",
	} {
		r, err := planned(text)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("supersedes %s, replaces %s", r.Supersedes, r.Replaces)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
