//go:build linux

package lifecycle

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/polylog-mq/polylog/test/lifecycle/judge"
)

// knownFailure is a fault of Polylog that makes one result wrong. The change that fixes the fault
// deletes the entry.
type knownFailure struct {
	result, cause string
	// shownBy names the event after which the result must be wrong, so that no entry outlives its fault.
	shownBy string
	// explains returns an error unless the fault accounts for the whole difference.
	explains func(*world, judge.Difference) error
}

var knownFailures = []knownFailure{{
	result:  "table_chained_takings",
	cause:   "a query's topic mixes the rows of its tasks and carries no watermark, so a window in the next query drops rows as late",
	shownBy: pausedQueryEvent,
	explains: func(w *world, d judge.Difference) error {
		query, err := w.queryOf("chained_takings")
		if err != nil {
			return err
		}
		return lacksExactly(d, query.Status.Dropped["late"])
	},
}}

// excuse returns a difference as an error, unless a known failure explains it.
func (w *world) excuse(d judge.Difference) error {
	for _, k := range knownFailures {
		if k.result == d.Result {
			if err := k.explains(w, d); err != nil {
				return fmt.Errorf("%s; the known failure does not explain that: %w", d, err)
			}
			return nil
		}
	}
	return errors.New(d.String())
}

// requireKnownFailures reports the known failures of a checkpoint, and fails if one that the event
// must show did not occur.
func (w *world) requireKnownFailures(event string, excused []judge.Difference) {
	for _, k := range knownFailures {
		i := slices.IndexFunc(excused, func(d judge.Difference) bool { return d.Result == k.result })
		switch {
		case i < 0 && k.shownBy == event:
			w.Fatalf("%s is exact: if this is fixed, delete it from knownFailures: %s", k.result, k.cause)
		case k.shownBy == event:
			w.Logf("  KNOWN FAILURE: %s\n%s", k.cause, excused[i])
		case i >= 0:
			w.Logf("  KNOWN FAILURE: %s is wrong", k.result)
		}
	}
}

// lacksExactly returns an error unless every wrong window of takings is too small, and together
// they lack the given number of payments.
func lacksExactly(d judge.Difference, payments int64) error {
	number := func(row judge.Row, column string) int64 {
		n, _ := strconv.ParseInt(fmt.Sprint(row[column]), 10, 64) // NULL and an absent row count as 0
		return n
	}
	var lacking int64
	expected := map[[2]any]judge.Row{}
	for _, row := range d.Missing {
		expected[[2]any{row["method"], row["since"]}] = row
		lacking += number(row, "n")
	}
	for _, row := range d.Surplus {
		window := [2]any{row["method"], row["since"]}
		for _, column := range []string{"n", "cents"} {
			if found := number(row, column); found <= 0 || found >= number(expected[window], column) {
				return fmt.Errorf("%v is not a part of %v", row, expected[window])
			}
		}
		delete(expected, window)
		lacking -= number(row, "n")
	}
	if lacking != payments {
		return fmt.Errorf("the windows lack %d payments, but the query has dropped %d as late", lacking, payments)
	}
	return nil
}
