package plan

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

func TestWhichJoinsAndAggregatesNeedTheLatestVersion(t *testing.T) {
	const sums = "(SELECT region, SUM(credit) AS total FROM customers GROUP BY region) s"
	for text, form := range map[string]string{
		"STREAM x AS SELECT o.id, name FROM orders o JOIN customers c ON o.id = c.id":                         "a join of INT with BIGINT",
		"STREAM x AS SELECT customer, name FROM orders JOIN customers c ON customer = c.id AND item = region": "a join on several equalities",
		"TABLE x AS SELECT id, manager FROM regions JOIN customers ON code = region":                          "this join of tables",
		"TABLE x AS SELECT region, MAX(credit) FROM customers GROUP BY region":                                "MAX over a table",
		// These worked with one of the two types of a sum, and keep that type.
		"STREAM x AS SELECT customer, n FROM orders JOIN (SELECT total, COUNT(*) AS n FROM " + sums + " GROUP BY total) t ON customer = total":              "",
		"STREAM x WITH (VALUE_FORMAT='AVRO') AS SELECT id, n FROM orders JOIN (SELECT total, SUM(1) AS n FROM " + sums + " GROUP BY total) t ON id = total": "",
	} {
		statement, err := syntax.Parse("CREATE " + text)
		if err != nil {
			t.Fatal(err)
		}
		catalog := shop(t)
		for _, r := range catalog.relations {
			r.Derived = true // a source that may have Connect's records would need the latest version by itself
		}
		r, err := Statement(statement, text, catalog, nil)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if (r.Plan.Version == formsVersion) != (form != "") {
			t.Errorf("%s: the plan has version %d; its new form: %q", text, r.Plan.Version, form)
		}
	}
}
