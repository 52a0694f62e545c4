package ksql

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

func sourceOf(r *sql.Relation) ksqltypes.Source {
	return ksqltypes.Source{
		Type: strings.ToUpper(r.Kind()), Name: r.Name, Topic: r.Topic,
		KeyFormat: string(r.KeyFormat.Name), ValueFormat: string(r.ValueFormat.Name), IsWindowed: r.KeyFormat.Window != "",
	}
}

func describeSource(r *sql.Relation) ksqltypes.SourceDescription {
	d := ksqltypes.SourceDescription{
		Source: sourceOf(r), WindowType: orNull(string(r.KeyFormat.Window)), Partitions: r.Log.Partitions, Replication: r.Log.Replicas,
		Statement: r.Statement, Fields: each(r.Columns, fieldOf), Extended: r.Extended, Owner: r.Owner, Semantics: r.Semantics,
		ReadQueries: each(r.Readers, queryOf), WriteQueries: each(r.Writers, queryOf),
		SourceConstraints: []string{}, QueryOffsetSummaries: []ksqltypes.OffsetSummary{},
	}
	if r.Captured != nil {
		d.Connector, d.SourceTable = r.Captured.Connector, r.Captured.Table
	}
	if r.Timestamp != nil {
		d.Timestamp = r.Columns[r.Timestamp.Column].Name
	}
	for _, q := range r.Readers {
		if !slices.Contains(d.SourceConstraints, q.Sink) {
			d.SourceConstraints = append(d.SourceConstraints, q.Sink)
		}
	}
	var total exec.Counters
	for _, q := range r.Writers {
		if q.Status != nil {
			total.Add(&q.Status.Counters)
			d.QueryOffsetSummaries = append(d.QueryOffsetSummaries, ksqltypes.OffsetSummary{GroupID: q.ID, TopicSummaries: offsetsOf(q.Status)})
		}
	}
	if counters := countersOf(&total); len(d.QueryOffsetSummaries) > 0 {
		d.Statistics = fmt.Sprintf("records-in: %d, records-out: %d", counters.RecordsIn, counters.RecordsOut)
		d.ErrorStats = strings.Join(nonEmpty(listCounts("%s: %d", counters.Dropped), listCounts("%s: %d", counters.Events)), ", ")
	}
	return d
}

// listCounts formats each name with its count, in the order of the names.
func listCounts[N int | int64](format string, counts map[string]N) string {
	return strings.Join(each(slices.Sorted(maps.Keys(counts)), func(name string) string {
		return fmt.Sprintf(format, name, counts[name])
	}), ", ")
}

func fieldOf(c plan.Column) ksqltypes.Field {
	f := ksqltypes.Field{Name: c.Name, Schema: schemaOf(c.Type), HeaderKey: c.Header}
	switch c.Part {
	case plan.PartKey:
		f.Type = "KEY"
	case plan.PartHeader, plan.PartHeaders:
		f.Type = "HEADER"
	default:
	}
	return f
}

func schemaOf(t *types.Type) ksqltypes.Schema {
	s := ksqltypes.Schema{Type: t.Kind.String(), Text: t.String()}
	switch t.Kind {
	case types.Decimal:
		s.Parameters = map[string]int{"precision": t.Precision, "scale": t.Scale}
	case types.Array, types.Map:
		s.MemberSchema = new(schemaOf(t.Elem))
	case types.Struct:
		s.Fields = each(t.Fields, func(f types.Field) ksqltypes.Field { return ksqltypes.Field{Name: f.Name, Schema: schemaOf(f.Type)} })
	default:
	}
	return s
}

func queryOf(q *sql.Query) ksqltypes.Query {
	return ksqltypes.Query{
		ID: q.ID, QueryString: q.Text, Sinks: nonEmpty(q.Sink), SinkKafkaTopics: nonEmpty(q.SinkTopic), QueryType: queryType(q),
		State: string(q.State), StatusCount: map[string]int{string(q.State): 1}, Details: detailsOf(q),
	}
}

func queryType(q *sql.Query) string {
	switch {
	case q.Plan == nil, q.Plan.Mode == plan.Persistent:
		return "PERSISTENT"
	case q.Plan.Mode == plan.Push:
		return "PUSH"
	}
	return "PULL"
}

func describeQuery(q *sql.Query) ksqltypes.QueryDescription {
	d := ksqltypes.QueryDescription{
		ID: q.ID, StatementText: q.Text, QueryType: queryType(q), Fields: each(q.Columns, fieldOf),
		Sources: nonEmpty(q.Sources...), Sinks: nonEmpty(q.Sink), ExecutionPlan: q.PlanText, State: orNull(string(q.State)),
		OverriddenProperties: map[string]string{}, Details: detailsOf(q),
	}
	maps.Copy(d.OverriddenProperties, q.Properties)
	problems := nonEmpty(q.Failure)
	if d.Status != nil {
		d.Topology = listCounts("tasks on node %s: %d", d.Status.Nodes)
		problems = slices.Compact(append(problems, d.Status.Errors...))
	}
	d.QueryErrors = each(problems, func(text string) ksqltypes.QueryError {
		return ksqltypes.QueryError{ErrorMessage: text, Type: "UNKNOWN"}
	})
	return d
}

func detailsOf(q *sql.Query) ksqltypes.Details {
	d := ksqltypes.Details{
		Owner:   q.Owner,
		Created: q.Created,
		Failure: q.Failure,
		Warning: q.Warning,
		History: q.Plan != nil && q.Plan.Mode == plan.History,
	}
	if s := q.Status; s != nil {
		d.Status = &ksqltypes.Status{
			Counters: countersOf(&s.Counters), Lag: s.Lag, InFlight: s.InFlight, Topics: offsetsOf(s), Errors: s.Errors,
			Tasks: s.Tasks, UnknownTasks: s.Unknown, Nodes: map[string]int{}, DiskBytes: s.DiskBytes, MemoryBytes: s.MemoryBytes,
			BufferBytes: s.BufferBytes, FixedBytes: s.FixedBytes, Suspended: s.Suspended, Rebuild: s.Rebuild,
		}
		for node, tasks := range s.Nodes {
			d.Status.Nodes[fmt.Sprint(node)] = tasks
		}
	}
	return d
}

func countersOf(counts *exec.Counters) ksqltypes.Counters {
	c := ksqltypes.Counters{
		RecordsIn: counts[exec.RecordsIn], RecordsOut: counts[exec.RecordsOut], Dropped: map[string]int64{}, Events: map[string]int64{},
	}
	for i, n := range counts {
		switch counter := exec.Counter(i); {
		case n == 0, counter == exec.RecordsIn, counter == exec.RecordsOut:
		case counter.Dropped():
			c.Dropped[counter.String()] = n
		default:
			c.Events[counter.String()] = n
		}
	}
	return c
}

func offsetsOf(s *sql.Status) []ksqltypes.TopicOffsets {
	topics := []ksqltypes.TopicOffsets{}
	for _, p := range s.Partitions {
		if len(topics) == 0 || topics[len(topics)-1].KafkaTopic != p.Topic {
			topics = append(topics, ksqltypes.TopicOffsets{KafkaTopic: p.Topic})
		}
		last := &topics[len(topics)-1]
		last.Offsets = append(last.Offsets, ksqltypes.Offsets{
			Partition: p.Partition, LogStartOffset: int64(p.Start), LogEndOffset: int64(p.End), ConsumerOffset: int64(p.Next), Lag: p.Lag,
		})
	}
	return topics
}
