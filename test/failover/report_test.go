package failover

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"
)

// resultFile passes a case's result from the process in the lab to the one that prints the table.
const resultFile = "result.json"

// result holds the measurements of one case.
type result struct {
	Fault, Role string
	// Shed is when the sick node closed an idle connection, counted from the fault's start, or nil if it did not.
	Shed  *wait
	Waits []clientWait
}

// clientWait is the longest wait of one producer or consumer.
type clientWait struct {
	Client           string
	Consumer, AtSick bool
	Wait             wait
}

// longest returns the longest of the chosen waits, or "-" if there is none.
func (r result) longest(chosen func(clientWait) bool) string {
	waits := r.sorted(chosen)
	if len(waits) == 0 {
		return "-"
	}
	return waits[len(waits)-1].String()
}

func (r result) sorted(chosen func(clientWait) bool) (waits []wait) {
	for _, w := range r.Waits {
		if chosen(w) {
			waits = append(waits, w.Wait)
		}
	}
	slices.SortFunc(waits, func(a, b wait) int { return cmp.Compare(a.Time, b.Time) })
	return waits
}

// median returns the median wait of the producers and consumers that began at the sick node.
func (r result) median() wait {
	waits := r.sorted(func(w clientWait) bool { return w.AtSick })
	return waits[len(waits)/2]
}

func aligned(rows [][]string) string {
	var text strings.Builder
	columns := tabwriter.NewWriter(&text, 0, 0, 2, ' ', tabwriter.AlignRight)
	for _, row := range rows {
		fmt.Fprintln(columns, strings.Join(row, "\t")+"\t")
	}
	_ = columns.Flush() // a Builder does not fail
	return text.String()
}

// details returns a table with each producer and consumer of the case.
func (r result) details(chosen []client) string {
	rows := [][]string{{"began at:", "sick node", "", "healthy node", ""}, {"", "producer", "consumer", "producer", "consumer"}}
	for _, c := range chosen {
		row := []string{c.name}
		for _, atSick := range []bool{true, false} {
			for _, consumer := range []bool{false, true} {
				row = append(row, r.longest(func(w clientWait) bool { return w.Client == c.name && w.AtSick == atSick && w.Consumer == consumer }))
			}
		}
		rows = append(rows, row)
	}
	return aligned(rows)
}

// summary returns a table with a row for each case, and the longest wait of each kind of client.
func summary(results []result, chosen []client) string {
	rows := [][]string{{"fault", "sick", "shed", "median"}}
	for _, c := range chosen {
		rows[0] = append(rows[0], c.name)
	}
	for _, r := range results {
		row := []string{r.Fault, r.Role, "-", r.median().String()}
		if r.Shed != nil {
			row[2] = r.Shed.String()
		}
		for _, c := range chosen {
			row = append(row, r.longest(func(w clientWait) bool { return w.Client == c.name }))
		}
		rows = append(rows, row)
	}
	return aligned(rows)
}

func (r result) save(t *testing.T, folder string) {
	text, err := json.Marshal(r)
	check(t, err)
	check(t, os.WriteFile(filepath.Join(folder, resultFile), text, 0o644))
}

func loadResult(t *testing.T, folder string) (r result) {
	text, err := os.ReadFile(filepath.Join(folder, resultFile))
	if err != nil {
		t.Fatalf("the case has ended without a measurement: %v", err)
	}
	check(t, json.Unmarshal(text, &r))
	return r
}

func since(began time.Time, at *time.Time) *wait {
	if at == nil {
		return nil
	}
	return &wait{Time: at.Sub(began)}
}
