package plan

import (
	"errors"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

var errLevel = errors.New("finish the upgrade")

// beforeUpgrade is a LevelCatalog whose feature level is too low.
type beforeUpgrade struct{ withSource }

func (beforeUpgrade) CheckPostgres() error { return errLevel }

func TestPostgresNeedsItsFeatureLevel(t *testing.T) {
	for _, text := range []string{
		"CREATE TABLE t WITH (SEMANTICS='postgres') FROM CONNECTOR shop TABLE 'public.t'",
		"CREATE TABLE t (id INT PRIMARY KEY, n INT) WITH (SEMANTICS='postgres', KAFKA_TOPIC='orders', FORMAT='JSON')",
		"CREATE TABLE t WITH (SEMANTICS='postgres') AS SELECT region, SUM(credit) AS n FROM customers GROUP BY region",
	} {
		s, err := syntax.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Statement(s, text, beforeUpgrade{withSource{shop(t)}}, nil); !errors.Is(err, errLevel) {
			t.Errorf("%s: got %v", text, err)
		}
		r, err := Statement(s, text, withSource{shop(t)}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if !r.Relation.postgres() || r.Plan != nil && !strings.HasPrefix(marshal(t, r.Plan), `{"version":4,"semantics":"postgres",`) {
			t.Errorf("%s is stored as %s and %s", text, marshal(t, r.Relation), marshal(t, r.Plan))
		}
	}
}

func TestCollationOf(t *testing.T) {
	for names, want := range map[string]expr.Collation{
		"C,POSIX": expr.ASCII, "C.UTF-8": expr.Unicode, "en_US.UTF-8,de_DE": expr.Locale,
		"tr_TR.UTF-8": expr.OtherCollation, "": expr.OtherCollation, "en_US.UTF-8,C": expr.OtherCollation,
	} {
		if got := collationOf(strings.Split(names, ",")); got != want {
			t.Errorf("%q: got %s instead of %s", names, got, want)
		}
	}
}
