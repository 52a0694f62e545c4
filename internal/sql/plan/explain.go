package plan

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Explain returns the plan as text for people: each stage, with one line for each of its steps.
func (p *Plan) Explain() string {
	var b strings.Builder
	line := func(text string) { b.WriteString("  " + text + "\n") }
	fmt.Fprintf(&b, "%s query%s\n", p.Mode, when(p.Postgres(), " with postgres semantics"))
	for i, s := range p.Stages {
		fmt.Fprintf(&b, "stage %d\n", i)
		line(explainInput(s) + when(s.InTimeOrder, ", in time order"))
		columns := s.Columns
		for _, step := range s.Steps {
			line(explainStep(step, columns))
			columns = step.Columns
		}
		switch e := s.Exchange; {
		case e != nil && e.Spread:
			line("send " + names(columns))
		case e != nil && e.Keys == 0:
			line("send to one task" + when(len(columns) > 0, ": "+names(columns)))
		case e != nil:
			line("send by " + names(columns[:e.Keys]) + when(len(columns) > e.Keys, ": "+names(columns[e.Keys:])))
		case p.Sink != nil:
			k := p.Sink
			line(fmt.Sprintf("write %s %s to topic %s", kindName(k.Table), syntax.FormatName(k.Relation), syntax.QuoteString(k.Topic)) +
				explainTimestamp(k.Timestamp, columns) + when(s.Reconciles, ", starting with the differences from its old rows"))
			line("  key " + explainFormat(k.KeyFormat, k.KeyColumns))
			line("  value " + explainFormat(k.ValueFormat, k.ValueColumns))
		default:
			line("return " + fieldList(p.Client.Columns) + when(p.Client.OnlyNew, ", new changes only"))
		}
	}
	if t := p.Settings.DeadLetterTopic; t != "" {
		b.WriteString("bad records go to topic " + syntax.QuoteString(t) + "\n")
	}
	return b.String() + when(p.Settings.FailOnError, "a bad record stops the query\n")
}

func when(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

func joinTexts[T any](list []T, text func(T) string) string {
	texts := make([]string, len(list))
	for i, e := range list {
		texts[i] = text(e)
	}
	return strings.Join(texts, ", ")
}

func names(fields []types.Field) string {
	return joinTexts(fields, func(f types.Field) string { return f.Name })
}

func fieldList(fields []types.Field) string {
	return joinTexts(fields, func(f types.Field) string { return syntax.FormatName(f.Name) + " " + f.Type.String() })
}

func explainFormat(s format.Spec, columns []types.Field) string {
	return string(s.Name) + when(len(columns) > 0, " ("+fieldList(columns)+")") +
		when(s.Window != "", " with a "+strings.ToLower(string(s.Window))+" window")
}

func explainTimestamp(t *Timestamp, columns []types.Field) string {
	if t == nil {
		return ""
	}
	return ", timestamp from " + columns[t.Column].Name
}

func duration(ms int64) string { return syntax.FormatDuration(time.Duration(ms) * time.Millisecond) }

func explainBounds(name string, b Bounds) string {
	return when(b.Min > math.MinInt64, fmt.Sprintf(", %s from %d", name, b.Min)) +
		when(b.Max < math.MaxInt64, fmt.Sprintf(", %s up to %d", name, b.Max))
}

func explainInput(stage *Stage) string {
	from := joinTexts(stage.Inputs, strconv.Itoa)
	if j := stage.Join; j != nil {
		kind := map[[2]bool]string{{false, false}: "inner", {true, false}: "left", {false, true}: "right", {true, true}: "full"}
		text := fmt.Sprintf("%s %s join of stages %s", kind[[2]bool{j.LeftOuter, j.RightOuter}], j.Kind, from)
		return text + when(j.Kind == StreamStream && j.Before != unbounded,
			fmt.Sprintf(", from %s before to %s after, grace %s", duration(j.Before), duration(j.After), duration(j.Grace))) +
			when(j.IdleTimeout > 0, ", idle timeout "+duration(j.IdleTimeout)) +
			when(j.Current, ", with the current row, after waiting for the connector")
	}
	if c := stage.Capture; c != nil {
		return fmt.Sprintf("follow %s through connector %s: %s",
			syntax.QuoteString(c.Table), syntax.FormatName(c.Connector), names(stage.Columns))
	}
	s := stage.Source
	if s == nil {
		return "receive from stage" + when(len(stage.Inputs) > 1, "s") + " " + from
	}
	text := fmt.Sprintf("read %s %s from topic %s", kindName(s.Table), syntax.FormatName(s.Relation), syntax.QuoteString(s.Topic)) +
		when(len(stage.Columns) > 0, ": "+names(stage.Columns)) + explainTimestamp(s.Timestamp, stage.Columns) +
		when(!s.Earliest, ", new records only")
	if r := s.Range; r != nil {
		text += explainBounds("partitions", r.Partition) + explainBounds("offsets", r.Offset) +
			when(r.MinTime > 0, fmt.Sprint(", times from ", r.MinTime))
	}
	if l := s.Lookup; l != nil {
		text += when(l.Keys == nil, ", scanning") +
			when(l.Keys != nil, fmt.Sprintf(", looking up %d key", len(l.Keys))) + when(len(l.Keys) > 1, "s") +
			explainBounds("window starts", l.WindowStart) + explainBounds("window ends", l.WindowEnd)
	}
	return text
}

func explainStep(s *Step, in []types.Field) string {
	columns := make([]string, len(in))
	for i, f := range in {
		columns[i] = f.Name
	}
	node := func(n *expr.Node) string { return n.Format(columns) }
	call := func(c Call) string {
		return function.WrittenName(c.Function) +
			"(" + when(c.Distinct, "DISTINCT ") + joinTexts(c.Args, node) + when(len(c.Args) == 0, "*") + ")"
	}
	order := func(o Order) string { return in[o.Column].Name + when(o.Descending, " DESC") }
	per := func(keys int) string { return when(keys > 0, " per "+names(in[:keys])) }
	switch {
	case s.Filter != nil:
		return "filter " + node(s.Filter.Condition)
	case s.Project != nil:
		return "project " + joinTexts(s.Project.Exprs, node) + when(len(s.Columns) == 0, "nothing")
	case s.Explode != nil:
		return "explode " + joinTexts(s.Explode.Calls, call)
	case s.Aggregate != nil:
		a := s.Aggregate
		text := "aggregate " + joinTexts(a.Calls, call) + per(a.Keys) + when(a.Retract, ", retracting changed rows")
		if w := a.Window; w != nil {
			text += fmt.Sprintf(", %s window of %s", strings.ToLower(string(w.Kind)), duration(w.Size)) +
				when(w.Kind == format.Hopping, " every "+duration(w.Advance)) + ", grace " + duration(w.Grace)
		}
		return text + when(a.Final, ", final results only") + when(a.IdleTimeout > 0, ", idle timeout "+duration(a.IdleTimeout))
	case s.Latest != nil:
		return "take the latest record" + per(s.Latest.Keys) + when(s.Latest.Previous, ", passing previous rows on") +
			when(s.Latest.Superseded, ", passing superseded records on") + when(s.Latest.Corrections, ", correcting past rows")
	case s.Resolve != nil:
		return "drop outdated results" + per(s.Resolve.Keys)
	case s.Rank != nil:
		return fmt.Sprint("keep the first ", s.Rank.Limit, per(s.Rank.Keys), when(s.Rank.Order != nil, " by "+joinTexts(s.Rank.Order, order)))
	case s.Collect != nil:
		return "collect the last row" + per(s.Collect.Keys)
	case s.Sort != nil:
		return "sort by " + joinTexts(s.Sort.Order, order)
	default:
		return fmt.Sprint("limit ", s.Limit.Rows)
	}
}
