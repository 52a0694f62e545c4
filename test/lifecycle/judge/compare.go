package judge

import (
	"bytes"
	_ "embed" // for expected.sql
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/test/duckdb"
)

//go:embed expected.sql
var expectedSQL string

// results lists every place where the shop has a result, with the table of expected.sql that it
// must equal in the given columns.
var results = []struct{ name, expected, columns string }{
	{"topic_orders", "orders", "id, region, cents, placed"},
	{"topic_payments", "payments", "id, method, cents, paid, coupon"},
	{"topic_clicks", "clicks", "id, page, millis"},
	{"topic_stock", "stock", "id, item, delta"},
	{"standby_orders", "orders", "id, region, cents, placed"},
	{"standby_payments", "payments", "id, method, cents, paid, coupon"},
	{"standby_clicks", "clicks", "id, page, millis"},
	{"standby_stock", "stock", "id, item, delta"},
	{"postgres_payments_by_order", "payments", "id, method, cents, paid, coupon"},
	{"postgres_sales", "sales", "id, region, method, cents"},
	{"postgres_revenue", "revenue", "region, since, n, cents"},
	{"parquet_sales", "sales", "id, region, method, cents"},
	{"table_takings", "takings", "method, since, n, cents"},
	{"table_chained_takings", "takings", "method, since, n, cents"},
	{"table_page_views", "page_views", "page, n, millis"},
	{"table_stock_levels", "stock_levels", "item, n, units"},
	{"queue_mail", "notices('found.queue_mail', false)", "id"},
	{"queue_mail_failed", "notices('found.queue_mail_failed', true)", "id"},
	{"queue_packing", "notices('found.queue_packing', false)", "id"},
	{"queue_packing_failed", "notices('found.queue_packing_failed', true)", "id"},
}

// Row has values by column name. Values are compared as text, and an absent column is NULL.
type Row map[string]any

// Table is the content of a result: rows, or the paths of Parquet files.
type Table struct {
	Rows    []Row
	Parquet []string
}

// Difference says how a result differs from its expected table. A row with a wrong value is in both
// lists, and a doubled row is in Surplus. Values are strings or nil.
type Difference struct {
	Result           string
	Missing, Surplus []Row
}

// String gives the numbers of rows, and the first few.
func (d Difference) String() string {
	const shown = 3
	return fmt.Sprintf("%s: %d missing, %d surplus; missing %v; surplus %v", d.Result, len(d.Missing), len(d.Surplus),
		d.Missing[:min(shown, len(d.Missing))], d.Surplus[:min(shown, len(d.Surplus))])
}

// Compare returns the results that are not exact. A result that is absent from found is empty. It
// leaves its input in dir, where "duckdb < compare.sql" repeats the comparison.
func Compare(dir string, ledger *Ledger, found map[string]Table) ([]Difference, error) {
	if err := writeLines(filepath.Join(dir, "writes.json"), ledger.snapshot()); err != nil {
		return nil, err
	}
	var load, compare strings.Builder
	load.WriteString(`CREATE SCHEMA found;
CREATE TABLE writes AS FROM read_ndjson('writes.json', columns = {
  source: VARCHAR, id: BIGINT, key: VARCHAR, amount: BIGINT, time: BIGINT, coupon: BIGINT, acknowledged: BOOLEAN});
`)
	for _, r := range results {
		if err := writeLines(filepath.Join(dir, r.name+".json"), found[r.name].Rows); err != nil {
			return nil, err
		}
		source := fmt.Sprintf("read_ndjson('%s.json', columns = {%s: VARCHAR})", r.name, strings.ReplaceAll(r.columns, ",", ": VARCHAR,"))
		if files := found[r.name].Parquet; len(files) > 0 {
			source = fmt.Sprintf("read_parquet(['%s'])", strings.Join(files, "', '"))
		}
		fmt.Fprintf(&load, "CREATE TABLE found.%s (%s) AS %s;\n", r.name, r.columns, asText(r.columns, source))
		fmt.Fprintf(&compare, `SELECT to_json({result: '%[2]s', rows: list({row: r, surplus: n})}) FROM (
  SELECT r, sum(n) AS n FROM (SELECT to_json(e) AS r, -1 AS n FROM (%[1]s) e UNION ALL SELECT to_json(f), 1 FROM found.%[2]s f)
  GROUP BY r HAVING sum(n) <> 0);
`, asText(r.columns, r.expected), r.name)
	}
	script := load.String() + expectedSQL + compare.String()
	if err := os.WriteFile(filepath.Join(dir, "compare.sql"), []byte(script), 0o644); err != nil {
		return nil, err
	}
	out, err := duckdb.Run(dir, script)
	if err != nil {
		return nil, err
	}
	return parseDifferences(out)
}

func asText(columns, source string) string {
	return fmt.Sprintf("SELECT COLUMNS(*)::VARCHAR FROM (SELECT %s FROM %s)", columns, source)
}

func parseDifferences(out string) (differences []Difference, err error) {
	answers := json.NewDecoder(strings.NewReader(out))
	for _, r := range results {
		var answer struct {
			Rows []struct {
				Row     Row
				Surplus int // negative for a missing row
			}
		}
		if err := answers.Decode(&answer); err != nil {
			return nil, fmt.Errorf("reading DuckDB's answer for %s: %w", r.name, err)
		}
		d := Difference{Result: r.name}
		for _, wrong := range answer.Rows {
			d.Missing = append(d.Missing, slices.Repeat([]Row{wrong.Row}, max(0, -wrong.Surplus))...)
			d.Surplus = append(d.Surplus, slices.Repeat([]Row{wrong.Row}, max(0, wrong.Surplus))...)
		}
		if len(answer.Rows) > 0 {
			differences = append(differences, d)
		}
	}
	return differences, nil
}

func writeLines[T any](path string, rows []T) error {
	var text bytes.Buffer
	lines := json.NewEncoder(&text)
	for _, row := range rows {
		if err := lines.Encode(row); err != nil {
			return fmt.Errorf("encoding a row of %s: %w", path, err)
		}
	}
	return os.WriteFile(path, text.Bytes(), 0o644)
}
