package captured

import (
	"flag"
	"fmt"
	"math/big"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/sql/types"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/testkit/pgtest"
	"github.com/polylog-mq/polylog/test/harness"
)

var oracleSeeds = flag.Int("oracle-seeds", 2, "the number of seeds of TestAnswersEqualPostgreSQL, from -seed on")

const (
	oracleRounds = 3
	// Each round starts new persistent queries, changes the tables, and then runs one-off queries.
	persistentInRound, oneOffInRound = 8, 40
	// The shares are of all generated queries, in percent.
	maxWarnedShare, minEqualShare = 5, 75
	differenceWarning             = "can differ from PostgreSQL's"
)

// tally counts queries by their outcome.
type tally struct{ equal, warned, refused, unanswered int }

// TestAnswersEqualPostgreSQL sends the same generated queries to both sides. With the semantics postgres, each must give
// PostgreSQL's answer, be refused, or warn.
func TestAnswersEqualPostgreSQL(t *testing.T) { //nolint:tparallel // the seeds add to one tally, which is judged after them
	t.Parallel()
	server, total := startOracle(t), new(tally)
	for seed := *firstSeed; seed < *firstSeed+*oracleSeeds; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			g := &generator{Rand: rand.New(rand.NewPCG(uint64(seed), 0))}
			o := &oracle{world: newWorld(t, server, g.schema()), g: g, total: total}
			o.open(seed)
			for range oracleRounds {
				o.round()
			}
			o.count()
		})
	}
	all := total.equal + total.warned + total.refused + total.unanswered
	t.Logf("%d queries: %d equal, %d warned, %d refused, and %d failed in PostgreSQL",
		all, total.equal, total.warned, total.refused, total.unanswered)
	if 100*total.warned > maxWarnedShare*all || 100*total.equal < minEqualShare*all {
		t.Errorf("at most %d %% may warn, and %d %% must be equal", maxWarnedShare, minEqualShare)
	}
}

// startOracle starts a PostgreSQL whose sessions print times and intervals as a captured table has them.
func startOracle(t *testing.T) *pgtest.Server {
	return pgtest.Start(t, harness.Reserve(t), "timezone=UTC", "intervalstyle=iso_8601", "jit=off")
}

// oracle is one seed.
type oracle struct {
	*world
	g     *generator
	total *tally
	// running are the persistent queries. PostgreSQL has a view for each.
	running []*computed
}

type computed struct {
	name string
	relation
	compared bool
}

func (o *oracle) open(seed int) {
	if seed%2 == 0 { // no index has a text yet
		o.change("UPDATE pg_database SET datcollate = 'C.UTF-8', datctype = 'C.UTF-8' WHERE datname = current_database()")
		o.reconnect()
	}
	o.change(o.g.changes(generatedIDs, 0))
	o.startSource()
	for _, t := range o.g.tables {
		o.run(fmt.Sprintf("CREATE TABLE %s WITH (SEMANTICS='postgres', FORMAT='%s', PARTITIONS=%d) FROM CONNECTOR shop TABLE 'public.%[1]s'",
			t.sql, pick(o.g, "JSON", "AVRO", "JSON_SR"), 1+o.g.IntN(2)))
	}
}

func (o *oracle) round() {
	for range persistentInRound {
		o.create(fmt.Sprint("p", len(o.running)), o.g.query(1, false))
	}
	o.compareTables()
	o.change(o.g.changes(3, 3))
	o.compareTables()
	for range oneOffInRound {
		o.ask(o.g.oneOff())
	}
}

// create starts a persistent query, unless it is refused or warns. Later queries may read its table.
func (o *oracle) create(name string, r relation) {
	if _, err := o.theirs(r.sql); err != nil {
		o.skip(&o.total.unanswered, r.sql, err)
		return
	}
	result, err := o.try(access.Principal{}, "CREATE TABLE "+name+" AS "+r.sql)
	needsRowKey := err != nil && strings.Contains(err.Error(), "add ROWKEY to SELECT")
	if needsRowKey { // the key of an outer join has no column in PostgreSQL
		result, err = o.try(access.Principal{}, "CREATE TABLE "+name+" AS SELECT ROWKEY,"+strings.TrimPrefix(r.sql, "SELECT"))
	}
	switch {
	case err != nil:
		o.skip(&o.total.refused, r.sql, err)
	case warns(result.Warnings):
		o.skip(&o.total.warned, r.sql, result.Warnings)
		o.run("DROP TABLE " + name + " DELETE TOPIC")
	default:
		o.change("CREATE VIEW " + name + " AS " + r.sql)
		o.running = append(o.running, &computed{name: name, relation: r})
		if !needsRowKey && r.keys > 0 && len(o.g.views) < generatedTables {
			o.g.views = append(o.g.views, relation{sql: name, columns: r.columns, keys: r.keys})
		}
	}
}

func warns(warnings []string) bool { return strings.Contains(fmt.Sprint(warnings), differenceWarning) }

func (o *oracle) skip(counter *int, query string, reason any) {
	*counter++
	o.Logf("not compared: %v\n\t%s", reason, query)
}

func (o *oracle) compareTables() {
	for _, t := range o.g.tables {
		o.run("FLUSH " + t.sql)
	}
	o.run("FLUSH")
	for _, c := range o.running {
		want, err := o.theirs(c.sql)
		if err != nil {
			continue // such as a division by zero, which a later change may end
		}
		got, _, err := o.ours("SELECT " + joined(c.columns, func(c column) string { return c.name }) + " FROM " + c.name)
		o.check(err)
		o.same("CREATE TABLE "+c.name+" AS "+c.sql, got, want, false)
		c.compared = true
	}
}

// count adds the persistent queries to the total.
func (o *oracle) count() {
	for _, c := range o.running {
		if c.compared {
			o.total.equal++
		} else {
			o.total.unanswered++
		}
	}
}

func (o *oracle) ask(query string, sorted bool) {
	want, theirErr := o.theirs(query)
	got, warnings, err := o.ours(query)
	switch {
	case theirErr != nil:
		o.skip(&o.total.unanswered, query, theirErr)
	case err != nil:
		o.skip(&o.total.refused, query, err)
	case warns(warnings):
		o.skip(&o.total.warned, query, warnings)
	default:
		o.same(query, got, want, sorted)
		o.total.equal++
	}
}

func (w *world) same(query string, got, want []string, sorted bool) {
	w.Helper()
	if !sorted {
		slices.Sort(got)
		slices.Sort(want)
	}
	if !slices.Equal(got, want) {
		w.Errorf("a silent difference: %s\nPolylog:    %.600s\nPostgreSQL: %.600s", query, strings.Join(got, " ; "), strings.Join(want, " ; "))
	}
}

// ours returns the rows of a query in their order. Each has the texts of its values, separated by "|".
func (w *world) ours(query string) (lines, warnings []string, _ error) {
	session := w.engine.NewSession(access.Principal{}, "")
	statement, err := session.Parse(query)
	if err != nil {
		return nil, nil, err
	}
	rows, err := session.Query(w.Context(), statement)
	if err != nil {
		return nil, nil, err
	}
	defer rows.Close()
	for rows.Next() {
		for _, row := range rows.Batch() {
			var cells []string
			for i, v := range row.Values {
				cells = append(cells, ourText(rows.Columns[i].Type, v))
			}
			lines = append(lines, strings.Join(cells, "|"))
		}
	}
	return lines, rows.Warnings, rows.Err()
}

// ourText returns a value as PostgreSQL prints it, except that a number is as in numberText.
func ourText(t *types.Type, v types.Value) string {
	clock := func(ms int64, layout string) string { return time.UnixMilli(ms).UTC().Format(layout) }
	if v.Null {
		return "NULL"
	}
	switch t.Kind {
	case types.Boolean:
		return "ft"[v.Int : v.Int+1]
	case types.Decimal:
		return numberText(string(types.AppendDecimal(nil, t, v)))
	case types.Double:
		return numberText(string(types.AppendDouble(nil, v.Double())))
	case types.String:
		return string(v.Bytes)
	case types.Bytes:
		return fmt.Sprintf(`\x%x`, v.Bytes)
	case types.Date:
		return clock(v.Int*24*time.Hour.Milliseconds(), time.DateOnly)
	case types.Time:
		return clock(v.Int, time.TimeOnly+".999")
	case types.Timestamp:
		return clock(v.Int, time.DateTime+".999")
	case types.Array:
		items := joined(slices.Collect(v.Elements()), func(e types.Value) string { return ourText(t.Elem, e) })
		return "{" + strings.ReplaceAll(items, " ", "") + "}"
	default:
		return fmt.Sprint(v.Int)
	}
}

// numberText returns a number with all its digits, but without zeros at the end of its fraction.
func numberText(text string) string {
	n, finite := new(big.Rat).SetString(text)
	if !finite {
		return text
	}
	digits, _ := n.FloatPrec()
	return n.FloatString(digits)
}

var timeFraction = regexp.MustCompile(`\.\d+`)

// theirs is ours for PostgreSQL. A time loses its zone, which is UTC, and its digits below a millisecond.
func (j *judge) theirs(query string) (lines []string, _ error) {
	const float4, float8, numeric, timeOfDay, timestamp, timestamptz = 700, 701, 1700, 1083, 1114, 1184
	result := j.shop.Driver.ExecParams(j.Context(), query, nil, nil, nil, nil).Read()
	for _, row := range result.Rows {
		var cells []string
		for i, cell := range row {
			text := string(cell)
			switch result.FieldDescriptions[i].DataTypeOID {
			case float4, float8, numeric:
				text = numberText(text)
			case timeOfDay, timestamp, timestamptz:
				text = timeFraction.ReplaceAllStringFunc(strings.TrimSuffix(text, "+00"), func(fraction string) string {
					return strings.TrimRight(fraction[:min(len(fraction), len(".999"))], ".0")
				})
			}
			if cell == nil {
				text = "NULL"
			}
			cells = append(cells, text)
		}
		lines = append(lines, strings.Join(cells, "|"))
	}
	return lines, result.Err
}
