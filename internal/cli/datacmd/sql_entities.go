package datacmd

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
)

// writeEntity prints the result of a statement for people.
func writeEntity(w io.Writer, e *ksqltypes.Entity, wide bool) error {
	p := &entityPrinter{w: w, wide: wide}
	switch e.Type {
	case ksqltypes.TypeCommand:
		p.text(cmp.Or(e.CommandStatus, &ksqltypes.CommandStatus{}).Message)
	case ksqltypes.TypeAssertTopic, ksqltypes.TypeAssertSchema:
		p.text("The assertion holds.")
	case ksqltypes.TypeSourceDescription:
		p.source(cmp.Or(e.SourceDescription, &ksqltypes.SourceDescription{}))
	case ksqltypes.TypeSourceDescriptions:
		for i := range e.SourceDescriptions {
			p.source(&e.SourceDescriptions[i])
		}
	case ksqltypes.TypeQueryDescription:
		p.query(cmp.Or(e.QueryDescription, &ksqltypes.QueryDescription{}))
	case ksqltypes.TypeQueryDescriptions:
		var queries []ksqltypes.Query
		for i := range e.QueryDescriptions {
			d := &e.QueryDescriptions[i]
			queries = append(queries, ksqltypes.Query{
				ID:          d.ID,
				QueryString: d.StatementText,
				Sinks:       d.Sinks,
				QueryType:   d.QueryType,
				State:       stateOf(d),
				Details:     d.Details,
			})
		}
		p.queries("QUERY", queries, true)
	case ksqltypes.TypeQueries:
		p.queries("QUERY", e.Queries, false)
	case ksqltypes.TypeConnectorDescription:
		p.connector(e)
	case ksqltypes.TypeFunction:
		p.text(e.Name + ": " + e.Description)
		for _, f := range e.Functions {
			p.text("  " + f.Signature)
		}
	default:
		p.list(e)
	}
	return p.err
}

// entityPrinter writes blocks of text, and remembers the first error.
type entityPrinter struct {
	w    io.Writer
	wide bool
	err  error
	// started is set after the first block. Later blocks follow an empty line.
	started bool
}

func (p *entityPrinter) text(line string) {
	_, err := fmt.Fprintln(p.w, strings.TrimRight(line, "\n"))
	p.err, p.started = cmp.Or(p.err, err), true
}

func (p *entityPrinter) gap() {
	if p.started {
		p.text("")
	}
}

// table prints n rows, whose cells the callback returns.
func (p *entityPrinter) table(columns []string, n int, row func(i int) []any) {
	p.gap()
	t := command.NewTable(p.w, columns...)
	for i := range n {
		t.Row(row(i)[:len(columns)]...)
	}
	p.err, p.started = cmp.Or(p.err, t.Flush()), true
}

// facts prints names and values, and leaves out those whose value is empty.
func (p *entityPrinter) facts(pairs ...string) {
	p.gap()
	for ; len(pairs) >= 2; pairs = pairs[2:] {
		if pairs[1] != "" {
			p.text(fmt.Sprintf("%-14s%s", pairs[0]+":", display.Escape(pairs[1], "")))
		}
	}
}

func (p *entityPrinter) list(e *ksqltypes.Entity) {
	switch e.Type {
	case ksqltypes.TypeStreams, ksqltypes.TypeTables:
		all := slices.Concat(e.Streams, e.Tables)
		p.table([]string{"NAME", "TOPIC", "KEY FORMAT", "VALUE FORMAT", "WINDOWED"}, len(all), func(i int) []any {
			return []any{all[i].Name, all[i].Topic, all[i].KeyFormat, all[i].ValueFormat, command.TextIf("yes", all[i].IsWindowed)}
		})
	case ksqltypes.TypeTopics, ksqltypes.TypeTopicsExtended:
		columns := []string{"NAME", "KIND", "PARTITIONS", "REPLICAS"}
		if e.Type == ksqltypes.TypeTopicsExtended {
			columns = append(columns, "RECORDS")
		}
		p.table(columns, len(e.Topics), func(i int) []any {
			t := e.Topics[i]
			return []any{t.Name, t.Kind, len(t.ReplicaInfo), cmp.Or(t.ReplicaInfo...), *cmp.Or(t.Records, new(int64))}
		})
	case ksqltypes.TypeProperties:
		p.table([]string{"PROPERTY", "VALUE", "DEFAULT"}, len(e.Properties), func(i int) []any {
			return []any{e.Properties[i].Name, e.Properties[i].Value, e.Properties[i].Default}
		})
	case ksqltypes.TypeFunctions:
		columns := []string{"FUNCTION", "KIND", "CATEGORY"}
		if p.wide {
			columns = append(columns, "DESCRIPTION")
		}
		p.table(columns, len(e.Functions), func(i int) []any {
			f := &e.Functions[i]
			return []any{f.Name, f.Type, f.Category, f.Description}
		})
	case ksqltypes.TypeConnectors:
		p.table([]string{"CONNECTOR", "TYPE", "CLASS", "STATE"}, len(e.Connectors), func(i int) []any {
			c := e.Connectors[i]
			return []any{c.Name, c.Type, c.ClassName, c.State}
		})
	case ksqltypes.TypeConnectorPlugins:
		p.table([]string{"CLASS", "TYPE"}, len(e.ConnectorPlugins), func(i int) []any {
			return []any{e.ConnectorPlugins[i].ClassName, e.ConnectorPlugins[i].Type}
		})
	case ksqltypes.TypeTypes:
		names := slices.Sorted(maps.Keys(e.Types))
		p.table([]string{"NAME", "TYPE"}, len(names), func(i int) []any { return []any{names[i], e.Types[names[i]].Text} })
	case ksqltypes.TypeVariables:
		p.table([]string{"VARIABLE", "VALUE"}, len(e.Variables), func(i int) []any { return []any{e.Variables[i].Name, e.Variables[i].Value} })
	default:
		p.text(cmp.Or(e.Message, "The result has the type "+e.Type+", which only --format json shows."))
	}
}

func (p *entityPrinter) connector(e *ksqltypes.Entity) {
	var topics, sources []string
	for _, t := range e.Topics {
		topics = append(topics, t.Name)
	}
	for i := range e.Sources {
		sources = append(sources, e.Sources[i].Name)
	}
	s := cmp.Or(e.Status, &ksqltypes.ConnectorStatus{})
	p.facts(
		"Name", s.Name, "Type", s.Type, "Class", e.ConnectorClass, "State", s.Connector.State, "Failure", s.Connector.Trace,
		"Topics", strings.Join(topics, ", "), "Declared as", strings.Join(sources, ", "),
	)
	p.table([]string{"TASK", "STATE", "NODE", "ERROR"}, len(s.Tasks), func(i int) []any {
		t := s.Tasks[i]
		return []any{*cmp.Or(t.ID, &i), t.State, t.WorkerID, t.Trace}
	})
}

func (p *entityPrinter) columns(fields []ksqltypes.Field) {
	p.table([]string{"COLUMN", "TYPE", "STORED IN"}, len(fields), func(i int) []any {
		f := &fields[i]
		return []any{f.Name, f.Schema.Text, strings.TrimSpace(strings.ToLower(cmp.Or(f.Type, "value")) + " " + f.HeaderKey)}
	})
}

func (p *entityPrinter) source(d *ksqltypes.SourceDescription) {
	p.facts(
		"Name", d.Name, "Type", strings.ToLower(d.Type),
		"Topic", d.Topic+", "+command.Plural(d.Partitions, "partition"), "Key format", d.KeyFormat,
		"Value format", d.ValueFormat, "Window", *cmp.Or(d.WindowType, new(string)), "Timestamp", d.Timestamp, "Owner", d.Owner,
		"Connector", d.Connector, "Source table", d.SourceTable, "Semantics", d.Semantics,
	)
	p.columns(d.Fields)
	if len(d.WriteQueries) > 0 {
		p.queries("WRITTEN BY", d.WriteQueries, d.Extended)
	}
	if len(d.ReadQueries) > 0 {
		p.queries("READ BY", d.ReadQueries, d.Extended)
	}
	if d.Extended {
		p.gap()
		p.text(d.Statement)
	}
}

// queries prints a table of queries, followed by their failures.
func (p *entityPrinter) queries(title string, all []ksqltypes.Query, withStatus bool) {
	columns := []string{title, "TYPE", "STATE", "SINK", "OWNER"}
	if withStatus {
		columns = append(columns, "LAG", "IN FLIGHT", "IN", "OUT", "DROPPED", "NOT DROPPED")
	}
	if p.wide {
		columns = append(columns, "STATEMENT")
	}
	p.table(columns, len(all), func(i int) []any {
		q := &all[i]
		cells := []any{q.ID, typeOfQuery(q.QueryType, &q.Details), q.State, strings.Join(q.Sinks, ","), q.Owner}
		if s := q.Status; withStatus && s != nil {
			cells = append(cells, fmt.Sprint(s.Lag, command.TextIf("+?", s.UnknownTasks > 0)), s.InFlight, s.RecordsIn, s.RecordsOut,
				ksqltypes.FormatCounts(s.Dropped), ksqltypes.FormatCounts(s.Events))
		} else if withStatus {
			cells = append(cells, "", "", "", "", "", "")
		}
		return append(cells, strings.Join(strings.Fields(q.QueryString), " "))
	})
	for i := range all {
		if all[i].Failure != "" {
			p.text(display.Escape(all[i].ID+" has failed: "+all[i].Failure, ""))
		}
		if s := all[i].Status; s != nil && s.Suspended != "" {
			p.text(display.Escape(all[i].ID+": "+s.Suspended, ""))
		}
		if s := all[i].Status; s != nil && s.Rebuild != "" {
			p.text(display.Escape(all[i].ID+" rebuilds its table: "+s.Rebuild, ""))
		}
		if all[i].Warning != "" {
			p.text(display.Escape(all[i].ID+": "+all[i].Warning, ""))
		}
	}
}

func typeOfQuery(queryType string, d *ksqltypes.Details) string {
	if d.History {
		return "HISTORY"
	}
	return queryType
}

func stateOf(d *ksqltypes.QueryDescription) string { return *cmp.Or(d.State, new(string)) }

func (p *entityPrinter) query(d *ksqltypes.QueryDescription) {
	facts := []string{
		"Query", d.ID, "Type", typeOfQuery(d.QueryType, &d.Details), "State", stateOf(d),
		"Failure", d.Failure, "Warning", d.Warning, "Owner", d.Owner,
		"Sources", strings.Join(d.Sources, ", "), "Sink", strings.Join(d.Sinks, ", "),
	}
	if s := d.Status; s != nil {
		facts = append(facts, "Rebuild", s.Rebuild,
			"Lag", fmt.Sprintf("%s, %d in flight", command.Plural(int(s.Lag), "record"), s.InFlight),
			"Rows", fmt.Sprintf("%d in, %d out", s.RecordsIn, s.RecordsOut),
			"Dropped", ksqltypes.FormatCounts(s.Dropped), "Not dropped", ksqltypes.FormatCounts(s.Events),
			"Tasks", fmt.Sprint(s.Tasks, command.TextIf(fmt.Sprintf(", of which %d did not answer", s.UnknownTasks), s.UnknownTasks > 0)))
		if s.FixedBytes > 0 {
			facts = append(facts, "Suspended", s.Suspended,
				"Memory", fmt.Sprintf("%s of state, %s of buffers, %s fixed",
					display.Size(s.MemoryBytes), display.Size(s.BufferBytes), display.Size(s.FixedBytes)))
		}
		for _, problem := range s.Errors {
			facts = append(facts, "Last error", problem)
		}
	}
	p.facts(facts...)
	p.columns(d.Fields)
	p.gap()
	p.text(d.ExecutionPlan)
}
