package expr

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// The templates in this file compute with a TIMESTAMP, in UTC.

const (
	msPerSecond = 1000
	msPerMinute = 60 * msPerSecond
	msPerHour   = 60 * msPerMinute
	msPerDay    = 24 * msPerHour
	msPerWeek   = 7 * msPerDay
	// msPerMonth is the Gregorian calendar's average. No month starts more than a few days from where it predicts.
	msPerMonth = 146_097 * msPerDay / (400 * 12)
	// firstMonday is the first in 1970.
	firstMonday = 4 * msPerDay
)

// truncations are the templates of DATE_TRUNC.
var truncations = map[string]string{
	"year": "PARSE_TIMESTAMP(FORMAT_TIMESTAMP(@X, 'uuuu'), 'uuuu')",
	"quarter": "PARSE_TIMESTAMP(FORMAT_TIMESTAMP(@X, 'uuuu-') + " +
		"ELT(CAST(FORMAT_TIMESTAMP(@X, 'Q') AS INT), '01', '04', '07', '10'), 'uuuu-MM')",
	"month":  monthStart("@X"),
	"week":   periodStart(msPerWeek, firstMonday),
	"day":    "CAST(CAST(@X AS DATE) AS TIMESTAMP)",
	"hour":   periodStart(msPerHour, 0),
	"minute": periodStart(msPerMinute, 0),
	"second": periodStart(msPerSecond, 0),
}

// extractions are the templates of EXTRACT. As in PostgreSQL the results are decimals, so that dividing one keeps the fraction.
var extractions = map[string]string{
	"year":    wholeDecimal("REPLACE(REPLACE(FORMAT_TIMESTAMP(@X, 'Gy'), 'AD', ''), 'BC', '-')"), // there is no year 0
	"quarter": wholeDecimal(patternField("@X", "Q")),
	"month":   wholeDecimal(patternField("@X", "M")),
	// A week belongs to the year of its Thursday.
	"week":   wholeDecimal("(" + patternField(shifted(periodStart(msPerWeek, firstMonday), 3*msPerDay), "D") + " + 6) / 7"),
	"day":    wholeDecimal(patternField("@X", "d")),
	"doy":    wholeDecimal(patternField("@X", "D")),
	"dow":    wholeDecimal(patternField("@X", "e") + " - 1"),
	"isodow": wholeDecimal("(" + patternField("@X", "e") + " + 5) % 7 + 1"),
	"hour":   wholeDecimal(patternField("@X", "H")),
	"minute": wholeDecimal(patternField("@X", "m")),
	"second": "CAST(FORMAT_TIMESTAMP(@X, 's.SSS') AS DECIMAL(8, 6))",
	"epoch":  "CAST(UNIX_TIMESTAMP(@X) * 0.001 AS DECIMAL(22, 6))",
}

func wholeDecimal(value string) string { return "CAST(" + value + " AS DECIMAL(10, 0))" }

func patternField(timestamp, letter string) string {
	return "CAST(FORMAT_TIMESTAMP(" + timestamp + ", '" + letter + "') AS INT)"
}

func monthStart(timestamp string) string {
	return "PARSE_TIMESTAMP(FORMAT_TIMESTAMP(" + timestamp + ", 'uuuu-MM'), 'uuuu-MM')"
}

func shifted(timestamp string, ms int64) string {
	return fmt.Sprintf("FROM_UNIXTIME(UNIX_TIMESTAMP(%s) + %d)", timestamp, ms)
}

// periodStart rounds @X down to origin plus a multiple of length. The second remainder is for times before the origin.
func periodStart(length, origin int64) string {
	return fmt.Sprintf("FROM_UNIXTIME(UNIX_TIMESTAMP(@X) - ((UNIX_TIMESTAMP(@X) - %d) %% %[2]d + %[2]d) %% %[2]d)", origin, length)
}

// monthsLater keeps the day and the time of @X. A day that the new month lacks becomes its last day.
func monthsLater(months int64) string {
	startAfter := func(months int64) string {
		return "UNIX_TIMESTAMP(" + monthStart(shifted(monthStart("@X"), months*msPerMonth+msPerMonth/2)) + ")"
	}
	midnight := "UNIX_TIMESTAMP(" + truncations["day"] + ")"
	sameDay := fmt.Sprintf("%s + %s - UNIX_TIMESTAMP(%s)", startAfter(months), midnight, monthStart("@X"))
	lastDay := fmt.Sprintf("%s - %d", startAfter(months+1), msPerDay)
	return fmt.Sprintf("FROM_UNIXTIME(LEAST(%s, %s) + UNIX_TIMESTAMP(@X) - %s)", sameDay, lastDay, midnight)
}

// timeField expands the template that the first argument names.
func (c *checker) timeField(e *syntax.Call, templates map[string]string, args []*Node) *Node {
	template := templates[strings.ToLower(string(args[0].Bytes))]
	if !args[0].isStringLiteral() || template == "" {
		fail(e.Args[0], "the field of %s must be one of: %s", e.Name, strings.Join(slices.Sorted(maps.Keys(templates)), ", "))
	}
	return c.expand(template, c.cast(e, args[1], types.TimestampType))
}

// intervalAdvice is the error of an interval anywhere else than in a sum with a time.
const intervalAdvice = "an INTERVAL can only be added to a TIMESTAMP, DATE or TIME, or subtracted from one; " +
	"for a computed amount write TIMESTAMPADD(DAYS, n, time), and for milliseconds such as ROWTIME write FROM_UNIXTIME(ms)"

// intervalSum checks `time + interval`, `interval + time` or `time - interval`, and returns nil for any other operation.
func (c *checker) intervalSum(e *syntax.Binary) *Node {
	operand := e.Left
	interval, _ := e.Right.(*syntax.Interval)
	if left, _ := e.Left.(*syntax.Interval); left != nil && e.Op == "+" {
		operand, interval = e.Right, left
	}
	if interval == nil || e.Op != "+" && e.Op != "-" {
		return nil
	}
	months, ms := interval.Months, interval.Milliseconds
	if e.Op == "-" {
		months, ms = -months, -ms
	}
	n := c.check(operand)
	if !isTime(n.Type) {
		fail(interval, intervalAdvice)
	}
	origin := n.Origin
	if n.Type.Kind == types.Time {
		return withOrigin(c.expand(fmt.Sprintf("TIMEADD(MILLISECONDS, %d, @X)", ms%msPerDay), n), origin)
	}
	n = c.cast(e, n, types.TimestampType)
	if months != 0 {
		n = c.expand(monthsLater(months), n)
	}
	if ms != 0 {
		n = c.expand(shifted("@X", ms), n)
	}
	return withOrigin(n, origin)
}
