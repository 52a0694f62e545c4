package console

import (
	"cmp"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// sqlQuery is a query as the pages show it.
type sqlQuery struct {
	*sql.Query
	// Mark, Word and Why show the state.
	Mark, Word, Why string
	// Persistent is false for a query that a client waits for.
	Persistent bool
	// Lag, In, Out and Dropped are 0 if the query has no Status.
	Lag, In, Out, Dropped int64
	Problems              []sqlProblem
	// Partitions are those of the Status with the most lag, at most pageRows.
	Partitions []sql.PartitionStatus
	// MayControl is set for the query's owner and for administrators.
	MayControl bool
}

// sqlProblem counts the rows to which one thing has happened.
type sqlProblem struct {
	counter exec.Counter
	Reason  string
	Count   int64
	Dropped bool
}

var counterReasons = map[exec.Counter]string{
	exec.ExpressionFailed: "An expression failed, and was NULL as a whole",
	exec.JoinMissed:       "The joined table had no row with the key",
	exec.JoinRowNewer:     "The joined table got a row with the key only later",
	exec.Undecodable:      "The key or the value could not be decoded",
	exec.BadTimestamp:     "The timestamp was invalid or too far ahead",
	exec.Unwritable:       "The row could not be written to the sink",
	exec.Removed:          "Retention removed the record before it was read",
	exec.NullKey:          "The key was NULL",
	exec.NullValue:        "The record had no value",
	exec.Late:             "The row was late: its window had closed",
	exec.PartlyLate:       "The row was late for some of its windows or matches",
	exec.JoinUsedNewer:    "The row was joined with a table row from a later time",
	exec.Misplaced:        "The record was not in the partition of its key",
	exec.PartlyRead:       "The record did not fit the columns",
	exec.Miscomputed:      "An aggregate or an integer overflowed, so a result is wrong or NULL",
	exec.Expired:          "The result was older than the retention of its topic",
}

func problemsOf(counters *exec.Counters) (all []sqlProblem) {
	for i, n := range counters {
		c := exec.Counter(i)
		if c == exec.ExpressionFailed {
			n -= counters[exec.Miscomputed] // those have their own reason
		}
		if n > 0 && c != exec.RecordsIn && c != exec.RecordsOut {
			all = append(all, sqlProblem{c, cmp.Or(counterReasons[c], c.String()), n, c.Dropped()})
		}
	}
	return all
}

func (q *request) newSQLQuery(query *sql.Query) *sqlQuery {
	x := &sqlQuery{Query: query, Word: "Running", MayControl: q.all || query.Owner == q.who.Name}
	x.Persistent = query.Plan == nil || query.Plan.Mode == plan.Persistent
	switch query.State {
	case sql.Paused:
		x.Mark, x.Word = "off", "Paused"
	case sql.Failed:
		x.Mark, x.Word = "bad", "Failed"
	case sql.Running:
	}
	s := query.Status
	if s == nil {
		return x
	}
	if s.Rebuild != "" && query.State == sql.Running {
		x.Word = "Rebuilding"
	}
	if s.Unknown > 0 && query.State == sql.Running {
		x.Mark, x.Word = "off", "Partly unknown"
	}
	if s.Suspended != "" {
		x.Mark, x.Word = "off", "Suspended"
	}
	x.Lag, x.In, x.Out, x.Problems = s.Lag, s.Counters[exec.RecordsIn], s.Counters[exec.RecordsOut], problemsOf(&s.Counters)
	for _, p := range x.Problems {
		if p.Dropped {
			x.Dropped += p.Count
		}
	}
	x.Partitions = slices.SortedStableFunc(slices.Values(s.Partitions), func(a, b sql.PartitionStatus) int {
		return cmp.Compare(b.Lag, a.Lag)
	})
	x.Partitions = x.Partitions[:min(len(x.Partitions), pageRows)]
	return x
}

func (q *request) newSQLQueries(queries []*sql.Query) (all []*sqlQuery) {
	for _, query := range queries {
		all = append(all, q.newSQLQuery(query))
	}
	return all
}

func sqlQueriesView(q *request) (*view, error) {
	list, err := sqlAnswer[*sql.QueryList](q, "SHOW QUERIES EXTENDED")
	if err != nil {
		return nil, err
	}
	rank := map[sql.State]int{sql.Failed: 0, sql.Paused: 1, sql.Running: 2}
	p := arrange(q, q.newSQLQueries(list.Queries), columns[*sqlQuery]{
		"query":   func(a, b *sqlQuery) int { return cmp.Compare(a.ID, b.ID) },
		"state":   func(a, b *sqlQuery) int { return rank[a.State] - rank[b.State] },
		"lag":     func(a, b *sqlQuery) int { return cmp.Compare(a.Lag, b.Lag) },
		"in":      func(a, b *sqlQuery) int { return cmp.Compare(a.In, b.In) },
		"out":     func(a, b *sqlQuery) int { return cmp.Compare(a.Out, b.Out) },
		"dropped": func(a, b *sqlQuery) int { return cmp.Compare(a.Dropped, b.Dropped) },
	}, "state", func(x *sqlQuery) string { return strings.Join([]string{x.ID, x.Word, x.Owner, x.Text}, " ") })
	return &view{page: "sql-queries", Title: "SQL queries", Data: p}, nil
}

// sqlName returns the request's parameter "name", in quotes so that it cannot be taken for a keyword.
func (q *request) sqlName() (string, error) {
	if q.FormValue("name") == "" {
		return "", wrong("the name is missing")
	}
	return types.QuoteName(q.FormValue("name")), nil
}

func sqlQueryView(q *request) (*view, error) {
	id, err := q.sqlName()
	if err != nil {
		return nil, err
	}
	query, err := sqlAnswer[*sql.Query](q, "EXPLAIN "+id)
	if err != nil {
		return nil, err
	}
	return &view{page: "sql-query", Title: query.ID, Data: q.newSQLQuery(query)}, nil
}

// controlSQLQuery pauses, resumes or terminates a query.
func controlSQLQuery(q *request) (*view, error) {
	verb := strings.ToUpper(q.FormValue("do"))
	if verb != "PAUSE" && verb != "RESUME" && verb != "TERMINATE" {
		return nil, wrong("a query can be paused, resumed or terminated")
	}
	id, err := q.sqlName()
	if err != nil {
		return nil, err
	}
	done, err := sqlAnswer[*sql.Command](q, verb+" "+id)
	if err != nil {
		return nil, err
	}
	if verb == "TERMINATE" {
		return q.done("sql-queries", nil, "%s", done.Message)
	}
	return q.done("sql-query", []string{"name", q.FormValue("name")}, "%s", done.Message)
}

// sqlRelationPage is the page of a stream or table.
type sqlRelationPage struct {
	*sql.Relation
	Writing, Reading []*sqlQuery
	// Follow is a push query of the relation.
	Follow string
}

func sqlRelationView(q *request) (*view, error) {
	name, err := q.sqlName()
	if err != nil {
		return nil, err
	}
	r, err := sqlAnswer[*sql.Relation](q, "DESCRIBE "+name+" EXTENDED")
	if err != nil {
		return nil, err
	}
	if x, found := q.logs().Lookup(r.Topic); found && r.Log.Kind != "" {
		r.Log.Kind = x.Type // SQL takes a Kinesis stream for a topic
	}
	p := &sqlRelationPage{
		r,
		q.newSQLQueries(r.Writers),
		q.newSQLQueries(r.Readers),
		"SELECT *\nFROM " + syntax.FormatName(r.Name) + "\nEMIT CHANGES;",
	}
	return &view{page: "sql-relation", Title: r.Name, Data: p}, nil
}
