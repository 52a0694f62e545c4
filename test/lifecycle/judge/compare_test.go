package judge

import (
	"fmt"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
)

func needDuckDB(t *testing.T) {
	t.Helper()
	if _, err := exec.LookPath("duckdb"); err != nil {
		harness.Missing(t, "the program duckdb is not on PATH; .ci/install shows how to install it")
	}
}

func TestCompare(t *testing.T) {
	needDuckDB(t)
	// Each source has the rows 0 to 3. Rows 2 and 3 may be absent: one was refused, one came after a reported loss.
	var ledger Ledger
	for id := range int64(4) {
		for _, source := range []string{"clicks", "stock", "notices"} {
			ledger.Add(Write{Source: source, ID: id, Key: "a", Amount: 10, Acknowledged: id != 2, Answered: time.Unix(id, 0)})
		}
	}
	ledger.AllowLossAfter(time.Unix(1, 0))
	for _, queue := range []string{"mail", "packing"} {
		ledger.Settle(queue, 0, false)
		ledger.Settle(queue, 1, queue == "packing")
		ledger.Settle(queue, 1, true)
	}
	rows := func(ids ...int) (table Table) {
		for _, id := range ids {
			table.Rows = append(table.Rows, Row{"id": id, "page": "a", "item": "a", "millis": 10, "delta": 10})
		}
		return table
	}
	differences, err := Compare(t.TempDir(), &ledger, map[string]Table{
		"topic_clicks":       rows(0, 1, 2),
		"standby_clicks":     rows(0, 1),
		"table_page_views":   {Rows: []Row{{"page": "a", "n": 3, "millis": 30}}},
		"topic_stock":        rows(0),
		"standby_stock":      rows(0, 1, 1, 3),
		"table_stock_levels": {Rows: []Row{{"item": "a", "n": 2, "units": 21}}},
		"queue_mail":         {Rows: ledger.Settled("mail")},
		"queue_mail_failed":  rows(0),
		"queue_packing":      {Rows: ledger.Settled("packing")},
	})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, d := range differences {
		got = append(got, fmt.Sprintf("%s -%d +%d", d.Result, len(d.Missing), len(d.Surplus)))
	}
	want := []string{
		"topic_stock -1 +0",        // an acknowledged row is lost
		"standby_clicks -1 +0",     // an unacknowledged row took effect, but not here
		"standby_stock -0 +2",      // a row is doubled, and one is not in the source
		"table_stock_levels -1 +1", // a sum is wrong
		"queue_mail_failed -0 +1",  // a good notice was dead-lettered
		"queue_packing -0 +1",      // a notice came back after its confirmed removal
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

// One call has sent the payments 0 to 2, and the client has reported a timeout only for the first.
func TestOnlyItsOwnErrorExcusesARecord(t *testing.T) {
	needDuckDB(t)
	payments, records := []Write{{ID: 0}, {ID: 1}, {ID: 2}}, []*kgo.Record{{}, {}, {}}
	AcknowledgeEach(payments, records, kgo.ProduceResults{
		{Record: records[2]},
		{Record: records[1]},
		{Record: records[0], Err: kgo.ErrRecordTimeout},
	})
	var ledger Ledger
	for _, p := range payments {
		p.Source = "payments"
		ledger.Add(p)
	}
	for name, c := range map[string]struct {
		stored           []int
		missing, surplus int
	}{
		"the failed record is stored": {[]int{0, 1, 2}, 0, 0},
		"the failed record is absent": {[]int{1, 2}, 0, 0},
		"its neighbour is lost":       {[]int{0, 2}, 1, 0},
		"its neighbour is resent":     {[]int{0, 1, 1, 2}, 0, 1},
		"the failed record is resent": {[]int{0, 0, 1, 2}, 0, 1},
	} {
		var topic Table
		for _, id := range c.stored {
			topic.Rows = append(topic.Rows, Row{"id": id, "method": "", "cents": 0, "paid": 0})
		}
		differences, err := Compare(t.TempDir(), &ledger, map[string]Table{"topic_payments": topic})
		if err != nil {
			t.Fatal(err)
		}
		var got Difference
		if i := slices.IndexFunc(differences, func(d Difference) bool { return d.Result == "topic_payments" }); i >= 0 {
			got = differences[i]
		}
		if len(got.Missing) != c.missing || len(got.Surplus) != c.surplus {
			t.Errorf("%s: got %v; want %d missing, %d surplus", name, got, c.missing, c.surplus)
		}
	}
}
