package plan

import (
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

func TestNewJoinsAndAggregatesWaitForTheUpgrade(t *testing.T) {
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
		after, err := Statement(statement, text, shop(t), nil)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		switch before, err := Statement(statement, text, upgrading{shop(t)}, nil); {
		case form == "" && (err != nil || stateChange(before.Plan, after.Plan) != ""):
			t.Errorf("%s: the upgrade changes the plan (%v)", text, err)
		case form != "" && (err == nil || !strings.Contains(err.Error(), form+" needs feature level 4") || after.Plan.Version != Version):
			t.Errorf("%s: got %v, and then version %d", text, err, after.Plan.Version)
		}
	}
}
