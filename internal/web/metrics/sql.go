package metrics

import (
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/state/route"
)

var queryStates = []sql.State{sql.Running, sql.Paused, sql.Failed}

func stateLabel(state sql.State) string { return strings.ToLower(string(state)) }

// writeSQL writes the totals of SQL.
func writeSQL(s *scrape) {
	engine := s.node.SQL()
	if engine == nil {
		return
	}
	t, queries := engine.Totals(), map[string]float64{}
	for _, state := range queryStates {
		queries[stateLabel(state)] = float64(t.Persistent[state])
	}
	s.by(gauge, "polylog_sql_relations", "Streams and tables in the cluster.", "kind", map[string]float64{
		"stream": float64(t.Streams),
		"table":  float64(t.Tables),
	})
	s.by(gauge, "polylog_sql_queries", "Persistent queries in the cluster: running, paused or error.", "state", queries)
	s.one(gauge, "polylog_sql_client_queries", "SELECT and PRINT statements that clients of this node wait for.", float64(t.Clients))
	s.one(counter, "polylog_sql_statements_total", "SQL statements, failed ones included.", float64(t.Statements))
	s.one(counter, "polylog_sql_statement_errors_total", "SQL statements that failed.", float64(t.Failures))
	s.one(counter, "polylog_sql_rows_sent_total", "Rows that queries have returned to clients.", float64(t.RowsSent))
	s.one(gauge, "polylog_sql_memory_bytes", "Memory that SQL queries use.", float64(t.MemoryBytes))
	s.one(gauge, "polylog_sql_memory_limit_bytes", "The setting sql.memory.", float64(t.MemoryLimit))
}

// queryCount is a series of a query that has one more label.
type queryCount struct {
	sql.TenantQuery
	label string
	count int64
}

func queryLabels(q sql.TenantQuery, more ...string) labels {
	return label(append([]string{"query", q.ID, "vhost", route.TenantName(q.Tenant)}, more...)...)
}

// writeEachQuery writes the persistent queries. A query runs on many nodes, so the controller
// reports it. Clients' queries have no series: their ids never repeat.
func writeEachQuery(s *scrape) {
	var queries []sql.TenantQuery
	if engine := s.node.SQL(); engine != nil && s.broker.Metadata.Controller() == s.broker.NodeID() {
		queries = engine.PersistentQueries(s.request.Context())
	}
	counts := func(k kind, name, help, key string, rows []queryCount) {
		newTable(s, rows, func(c queryCount) labels { return queryLabels(c.TenantQuery, key, c.label) }).
			ints(k, name, help, func(c queryCount) int64 { return c.count })
	}
	var states, captures, dropped []queryCount
	for _, q := range queries {
		if q.Plan != nil && q.Plan.Stages[0].Capture != nil {
			captures = append(captures, queryCount{q, q.Plan.Stages[0].Capture.Connector, 1})
		}
		for _, state := range queryStates {
			states = append(states, queryCount{q, stateLabel(state), int64(truth(q.State == state))})
		}
	}
	counts(gauge, "polylog_sql_query_state", "1 for a persistent query's state: running, paused or error.", "state", states)
	counts(gauge, "polylog_sql_query_connector", "1 for the connector that feeds the query of a captured table.", "connector", captures)

	// Without one of its tasks, a counter would seem to have been reset.
	queries = slices.DeleteFunc(queries, func(q sql.TenantQuery) bool { return q.Status == nil || q.Status.Unknown > 0 })
	t := newTable(s, queries, func(q sql.TenantQuery) labels { return queryLabels(q) })
	count := func(c exec.Counter) func(sql.TenantQuery) int64 {
		return func(q sql.TenantQuery) int64 { return q.Status.Counters[c] }
	}
	t.ints(gauge, "polylog_sql_query_lag_records", "Source records that a query has not processed.", func(q sql.TenantQuery) int64 {
		return q.Status.Lag
	})
	t.ints(gauge, "polylog_sql_query_in_flight_records",
		"Records that a query has read and that are not yet in its sink.", func(q sql.TenantQuery) int64 {
			return q.Status.InFlight
		})
	t.ints(gauge, "polylog_sql_query_state_bytes",
		"Size of a query's state and of its records in flight, on each replica's disk.", func(q sql.TenantQuery) int64 {
			return q.Status.DiskBytes
		})
	t.ints(counter, "polylog_sql_query_records_in_total", "Records that a query has read.", count(exec.RecordsIn))
	t.ints(counter, "polylog_sql_query_records_out_total", "Records that a query has written.", count(exec.RecordsOut))
	t.ints(counter, "polylog_sql_query_expression_errors_total",
		"Expressions that failed for a row, and yielded NULL.", count(exec.ExpressionFailed))
	t.ints(counter, "polylog_sql_query_partly_read_total",
		"Records that became rows, but with a value that was changed to fit its column.", count(exec.PartlyRead))
	t.ints(counter, "polylog_sql_query_miscomputed_total",
		"Aggregates that exceeded their type or a limit, and integers that wrapped around.", count(exec.Miscomputed))
	t.ints(counter, "polylog_sql_query_join_misses_total", "Rows of a stream that found no row in the joined table.", count(exec.JoinMissed))
	for _, q := range queries {
		for i, n := range q.Status.Counters {
			if reason := exec.Counter(i); reason.Dropped() {
				dropped = append(dropped, queryCount{q, reason.String(), n})
			}
		}
	}
	counts(counter, "polylog_sql_query_dropped_total", "Rows that a query has dropped.", "reason", dropped)
}
