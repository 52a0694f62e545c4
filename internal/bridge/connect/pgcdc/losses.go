package pgcdc

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/postgres"
)

const (
	acknowledgedSetting = "losses.acknowledged"
	// maxLosses bounds the losses whose text is kept.
	maxLosses = 10
)

// losses says what the topics lack. It is part of the position, so its warning lasts until a user acknowledges it.
type losses struct {
	// texts describes the first losses, and count is the number of all.
	texts []string
	count uint64
	// code is the value of losses.acknowledged that ends the warning. Each loss changes it.
	code uint32
}

// add records a loss at a position of the stream.
func (l *losses) add(text string, at LSN) {
	if len(l.texts) < maxLosses && !slices.Contains(l.texts, text) {
		l.texts = append(slices.Clip(l.texts), text)
	}
	l.count++
	l.code = uint32(xxhash.Sum64(fmt.Append(nil, l.code, at, text)))
}

func (l *losses) acknowledge(code string) {
	if code == strconv.FormatUint(uint64(l.code), 10) {
		*l = losses{}
	}
}

func (l *losses) fact() plugin.Fact {
	fact := plugin.Fact{Name: "unacknowledged_losses", Number: int64(l.count)}
	if l.count > 0 {
		text := strings.Join(l.texts, "; ")
		if more := l.count - uint64(len(l.texts)); more > 0 {
			text += fmt.Sprintf("; and %d more, which are in the server's log", more)
		}
		fact.Warning = fmt.Sprintf("%s; when you have dealt with this, set %s=%d", text, acknowledgedSetting, l.code)
	}
	return fact
}

// takeOver implements plugin.Class.TakeOver. Nothing can show that there is no gap: the slot also moves without
// records. The time gives the loss a code that the copied configuration has not acknowledged.
func takeOver(now time.Time) []byte {
	var p position
	p.losses.add("the connector has replaced another site's, and lacks the changes that the mirror had not copied from there. "+
		"A snapshot, if snapshot.mode allows one, does not recover the deletes among them: compare the tables' copies with the tables", LSN(now.UnixNano()))
	return p.append(nil)
}

// note records and logs a loss.
func (r *run) note(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	r.at.losses.add(text, r.at.lsn)
	r.warningsChanged = true
	r.logger.Warn("a connector's topics differ from its tables", "error", text)
}

// noteOnce is note for a loss that tends to recur.
func (r *run) noteOnce(text string) {
	if !slices.Contains(r.at.losses.texts, text) {
		r.note("%s", text)
	}
}

// openTable is newTable for a table whose rows the run will parse.
func (r *run) openTable(ctx context.Context, name Table, d *Description) (*table, error) {
	t, err := r.newTable(ctx, r.db, name, d)
	if err != nil {
		return nil, err
	}
	var messages []string
	for _, problem := range r.lossyColumns(t) {
		messages = append(messages, problem.Message)
	}
	if text := strings.Join(messages, "; "); text != r.lossy[name.String()] {
		r.lossy[name.String()], r.warningsChanged = text, true
		if text == "" {
			delete(r.lossy, name.String())
		}
	}
	t.inexact = func(c *column, months bool) {
		format := "intervals in the column %q of %q have months, which were written as 30.4375 days: set interval.handling.mode=string"
		if !months {
			r.nulls++
			format = "values in the column %q of %q do not fit their field, and were written as null: " +
				"set decimal.handling.mode or interval.handling.mode to string, or time.precision.mode to isostring"
		}
		if !c.reported {
			c.reported = true
			r.noteOnce(fmt.Sprintf(format, c.name, name))
		}
	}
	return t, nil
}

// lossyColumns returns warnings about the columns that events lack or cannot express.
func (c *connector) lossyColumns(t *table) (problems []plugin.Problem) {
	var unknown, bits []string
	for _, column := range t.columns {
		switch {
		case column.mapping != nil && column.mapping.DropsZeros:
			bits = append(bits, column.name)
		case column.mapping == nil && c.columns.allows(t.String()+"."+column.name):
			unknown = append(unknown, column.name)
		}
	}
	if unknown != nil {
		problems = append(problems, warning("include.unknown.datatypes", "the columns %s of %q have types without a mapping, and are left out: "+
			"set include.unknown.datatypes=true, or exclude them", postgres.QuoteAll(unknown), t.Table))
	}
	if bits != nil {
		problems = append(problems, warning("varbit.handling.mode", "the bit varying columns %s of %q lose their leading zeros: "+
			"set varbit.handling.mode=string", postgres.QuoteAll(bits), t.Table))
	}
	return problems
}

// lossFacts returns the status's facts about what the topics lack.
func (r *run) lossFacts() []plugin.Fact {
	facts := []plugin.Fact{r.at.losses.fact()}
	if r.omissions.Number > 0 {
		facts = append(facts, r.omissions)
	}
	if r.nulls > 0 {
		facts = append(facts, plugin.Fact{Name: "values_written_as_null", Number: r.nulls})
	}
	if len(r.lossy) > 0 {
		facts = append(facts, plugin.Fact{
			Name:    "tables_with_lossy_columns",
			Number:  int64(len(r.lossy)),
			Warning: joinProblems(slices.Sorted(maps.Values(r.lossy))),
		})
	}
	return facts
}

func joinProblems(problems []string) string {
	return strings.Join(problems[:min(len(problems), maxTableProblems)], "; ")
}
