// Package arithmetic compares the results of random expressions and aggregates with DuckDB's.
// generate_test.go lists the intended differences.
package arithmetic

import (
	"flag"
	"fmt"
	"math/big"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/local"
	"github.com/polylog-mq/polylog/internal/sql/types"
	"github.com/polylog-mq/polylog/test/duckdb"
	"github.com/polylog-mq/polylog/test/harness"
)

var seed = flag.Uint64("seed", 1, "chooses the rows and the expressions")

const rows = 120

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// load gives the same rows to a sandbox, as the stream s and the table t, and to DuckDB, as a file in dir.
// Each of the table's rows replaces another one.
func load(t *testing.T, g generator, dir string) *local.Sandbox {
	t.Helper()
	s := local.NewSandbox(0, local.Tuning{})
	_, err := s.Execute(fmt.Sprintf(`SET 'auto.offset.reset'='earliest';
		CREATE STREAM s (id STRING KEY, %s) WITH (KAFKA_TOPIC='s', FORMAT='DELIMITED', PARTITIONS=1);
		CREATE TABLE t (id STRING PRIMARY KEY, %[1]s) WITH (KAFKA_TOPIC='t', FORMAT='DELIMITED', PARTITIONS=1);`, columns))
	check(t, err)
	var file []byte
	for i := range rows {
		r := record.Record{Key: fmt.Appendf(nil, "%03d", i), Value: []byte(g.row())}
		check(t, s.Produce("s", 0, r))
		check(t, s.Produce("t", 0, record.Record{Key: r.Key, Value: []byte(g.row())}))
		check(t, s.Produce("t", 0, r))
		file = fmt.Appendf(file, "%s,%s\n", r.Key, r.Value)
	}
	check(t, os.WriteFile(filepath.Join(dir, "rows.csv"), file, 0o600))
	return s
}

func TestAgreesWithDuckDB(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("duckdb"); err != nil {
		harness.Missing(t, "the program duckdb is not on PATH; .ci/install shows how to install it")
	}
	// In these scripts, # stands for the expressions. DuckDB runs the first of each list.
	perRow := []string{"SELECT id, # FROM s ORDER BY id"}
	perGroup := []string{
		"SELECT g, # FROM s GROUP BY g ORDER BY g",
		"CREATE TABLE a AS SELECT g, # FROM s GROUP BY g; FLUSH; SELECT * FROM a ORDER BY g",
		"CREATE TABLE b AS SELECT g, # FROM t GROUP BY g; FLUSH; SELECT * FROM b ORDER BY g",
	}
	for name, c := range map[string]struct {
		generate func(generator) term
		count    int
		scripts  []string
		// tolerance is the relative error of DuckDB's or Polylog's floating-point computation.
		tolerance float64
	}{
		"expressions": {generator.expression, 400, perRow, 0},
		"quotients":   {generator.quotient, 100, perRow, 1e-15},
		"sums":        {generator.sum, 100, perGroup, 0},
		"statistics":  {generator.statistic, 50, perGroup, 1e-6},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g, dir := generator{rand.New(rand.NewPCG(*seed, 0))}, t.TempDir()
			s := load(t, g, dir)
			ours, theirs := make([]string, c.count), make([]string, c.count)
			for i := range c.count {
				e := c.generate(g)
				ours[i], theirs[i] = e.ours, e.theirs
			}
			// The optimizer would move shared parts of expressions out of their TRY.
			want, err := duckdb.Run(dir, "PRAGMA disable_optimizer; CREATE TABLE s (id STRING, "+columns+"); COPY s FROM 'rows.csv' (HEADER false);"+
				strings.Replace(c.scripts[0], "#", strings.Join(theirs, ", "), 1))
			check(t, err)
			for _, script := range c.scripts {
				t.Log(script)
				results, err := s.Execute(strings.Replace(script, "#", strings.Join(ours, ", "), 1))
				check(t, err)
				compare(t, ours, results[len(results)-1], strings.Split(want, "\n"), c.tolerance)
			}
		})
	}
}

// compare reports the first difference of each expression. The rows begin with their key.
func compare(t *testing.T, expressions []string, got local.Result, want []string, tolerance float64) {
	t.Helper()
	if len(got.Rows) != len(want) {
		t.Fatalf("%d rows, but DuckDB has %d", len(got.Rows), len(want))
	}
	numbers, differs := 0, map[string]bool{}
	for i, line := range want {
		cells := strings.Split(line, "|")
		for j, e := range expressions {
			typ, v := got.Columns[j+1].Type, got.Rows[i].Values[j+1]
			if text := string(format.AppendJSON(nil, typ, v)); !agree(typ, text, cells[j+1], tolerance) && !differs[e] {
				differs[e] = true
				t.Errorf("%s is %s for the key %s, but in DuckDB %s", e, text, cells[0], cells[j+1])
			} else if !v.Null {
				numbers++
			}
		}
	}
	if all := len(want) * len(expressions); numbers < all/2 {
		t.Errorf("only %d of %d results are numbers", numbers, all)
	}
}

// agree compares two results. A DECIMAL that DuckDB computes as a DOUBLE may also differ by half of its last digit.
func agree(t *types.Type, ours, theirs string, tolerance float64) bool {
	x, isNumber := new(big.Rat).SetString(ours)
	y, isNumberToo := new(big.Rat).SetString(theirs)
	if !isNumber || !isNumberToo {
		return strings.EqualFold(strings.Trim(ours, `"`), strings.Replace(theirs, "-nan", "nan", 1))
	}
	if t.Kind == types.Double { // different digits can stand for the same DOUBLE
		for _, r := range []*big.Rat{x, y} {
			nearest, _ := r.Float64()
			r.SetFloat64(nearest)
		}
	}
	allowed := new(big.Rat).SetFloat64(tolerance)
	allowed.Abs(allowed.Mul(allowed, y))
	if t.Kind == types.Decimal && tolerance > 0 {
		allowed.Add(allowed, new(big.Rat).SetFrac(big.NewInt(5), types.Pow10(t.Scale+1)))
	}
	return x.Abs(x.Sub(x, y)).Cmp(allowed) <= 0
}
