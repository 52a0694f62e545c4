package plan

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// placeholderKey is the key column of a table that aggregates without GROUP BY. Its value is always 1.
const placeholderKey = "ROWKEY"

// defaultRetention is how long the topic of a windowed table keeps a window without RETENTION.
const defaultRetention = int64(7 * 24 * time.Hour / time.Millisecond)

// persistent plans the SELECT of a persistent query, and splits its columns into key and value.
func (p *planner) persistent(q *syntax.Query) (s *selection, keys, values []output, err error) {
	if q.Limit != nil || len(q.OrderBy) > 0 {
		return nil, nil, nil, syntax.Errorf(q, "a persistent query never ends, so it cannot have ORDER BY or LIMIT: remove them, or use QUALIFY for the top rows")
	}
	if err := p.chooseSemantics(q); err != nil {
		return nil, nil, nil, err
	}
	if s, err = p.query(q); err != nil {
		return nil, nil, nil, err
	}
	if s.table && len(s.keys) == 0 {
		compute := newCompute(s.op)
		id := compute.define(p, placeholderKey, expr.Constant(types.Value{Int: 1}, types.IntType), true)
		s.op, s.keys, s.outputs = compute, []key{{id: id}}, append(s.outputs, output{Pos: q.Pos, name: placeholderKey, id: id})
	}
	keys = make([]output, len(s.keys))
	for _, o := range s.outputs {
		switch {
		case isPseudo(o.name) && (o.key < 0 || !o.starred):
			return nil, nil, nil, syntax.Errorf(o, "a column of the result cannot be named %s, like the pseudo-column: rename it with AS", o.name)
		case o.key < 0:
			values = append(values, o)
		case keys[o.key].name != "":
			return nil, nil, nil, syntax.Errorf(o, "the key is selected twice, as %s and as %s: for a copy in the value, write AS_VALUE(...)",
				syntax.FormatName(keys[o.key].name), syntax.FormatName(o.name))
		default:
			o.id = s.keys[o.key].id
			keys[o.key] = o
		}
	}
	var missing []string
	for i, k := range s.keys {
		if keys[i].name == "" {
			missing = append(missing, p.keyText(k))
		}
	}
	switch {
	case missing != nil:
		return nil, nil, nil, syntax.Errorf(q, "a persistent query must select its key: add %s to SELECT", strings.Join(missing, ", and "))
	case values == nil:
		return nil, nil, nil, syntax.Errorf(q, "the query selects only its key, so its records would have no value: add a column, or AS_VALUE(key)")
	}
	return s, keys, values, s.checkNames()
}

// createAs completes a relation that a query fills.
func (p *planner) createAs(c *syntax.Create, r *Relation) error {
	w, err := parseWith(c, c.With, relationProperties+queryProperties+rebuildProperties)
	if err != nil {
		return err
	}
	s, keys, values, err := p.persistent(c.Query)
	if err != nil {
		return err
	}
	if s.table != r.Table {
		return syntax.Errorf(c, "the query's result is a %s: write CREATE %s", kindName(s.table), strings.ToUpper(kindName(s.table)))
	}
	for _, o := range slices.Concat(keys, values) {
		r.Columns = append(r.Columns, Column{Name: o.name, Type: p.columns[o.id].Type, Part: PartValue})
		if o.key >= 0 {
			r.Columns[len(r.Columns)-1].Part = PartKey
		}
	}
	p.describeComputed(r, slices.Concat(keys, values))
	r.Topic = cmp.Or(w.topic, p.props.topicPrefix+r.Name)
	if old := p.catalog.Relation(r.Name); old != nil && w.topic == "" {
		r.Topic = old.Topic
	}
	if err := p.inheritFormats(r, s, w, len(c.Query.PartitionBy) > 0); err != nil {
		return err
	}
	like, _ := p.catalog.Topic(s.topic)
	like.Name = s.topic
	if err := p.write(s, slices.Concat(keys, values), r, w, len(c.Query.PartitionBy) > 0); err != nil {
		return err
	}
	r.Database.UnsignedZeros = p.unsignedZeros // only the finished plan has all keys
	p.result.Plan.Sink.Timestamp = sinkTimestamp(r, len(keys), len(s.bounds))
	for _, stage := range p.result.Plan.Stages {
		if sink, window := p.result.Plan.Sink, stage.Window(); window != nil && r.Table && r.KeyFormat.Window != "" && !w.has("RETENTION_MS") {
			sink.Retention = max(sink.Retention, cmp.Or(window.Retention, defaultRetention), window.Size+window.Grace)
			w.retention = -1 // the topic's own retention goes by the clock
		}
	}
	return cmp.Or(p.planRebuild(w), p.ensureTopic(r, w, like))
}

// sinkTimestamp returns the relation's timestamp as a column of the sink's rows.
func sinkTimestamp(r *Relation, keys, bounds int) *Timestamp {
	if r.Timestamp == nil || r.Timestamp.Column < keys {
		return r.Timestamp
	}
	return &Timestamp{Column: r.Timestamp.Column + bounds, Format: r.Timestamp.Format}
}

// inheritFormats gives a sink the formats of WITH, or else those of its leftmost source.
func (p *planner) inheritFormats(r *Relation, s *selection, w *with, partitioned bool) error {
	inherit := func(given, source format.Spec) format.Spec {
		given.Name = cmp.Or(given.Name, source.Name)
		if given.Name == source.Name {
			given.Delimiter, given.Nullable = cmp.Or(given.Delimiter, source.Delimiter), cmp.Or(given.Nullable, source.Nullable)
		}
		return given
	}
	source := s.keyFormat
	switch {
	case len(s.keys) == 0 && partitioned && w.has("KEY_FORMAT") && w.key.Name != format.None:
		return syntax.Errorf(w.at("KEY_FORMAT"), "PARTITION BY NULL removes the key, so it has no format: remove KEY_FORMAT")
	case len(s.keys) == 0 && partitioned:
		source = format.Spec{Name: format.None}
	case len(s.keys) > 0 && source.Name == format.None:
		source = format.Spec{Name: p.props.keyFormat}
	}
	r.KeyFormat, r.ValueFormat = inherit(w.key, source), inherit(w.value, s.valueFormat)
	r.KeyFormat.Window, r.KeyFormat.WindowSize = s.keyFormat.Window, s.keyFormat.WindowSize
	if err := p.keepNullKeys(r, w); err != nil {
		return err
	}
	if err := p.completeFormats(r, w); err != nil {
		return err
	}
	if err := p.checkSchemaID(r.KeyFormat, r.fields(PartKey), w.at("KEY_SCHEMA_ID")); err != nil {
		return err
	}
	return p.checkSchemaID(r.ValueFormat, r.fields(PartValue), w.at("VALUE_SCHEMA_ID"))
}

// write creates the plan that writes a selection to a relation. columns has the keys first.
func (p *planner) write(s *selection, columns []output, r *Relation, w *with, repartitioned bool) error {
	var ids []int
	for _, o := range columns {
		ids = append(ids, o.id)
	}
	keys := slices.Clone(ids[:len(s.keys)])
	ids = slices.Insert(ids, len(keys), s.bounds...)
	plan := p.complete(s.op.lower(p, union(ids), false).arrange(ids))
	plan.Sink = &Sink{Relation: r.Name, Topic: r.Topic, Table: r.Table, Layout: r.Layout(), Repartitioned: repartitioned}
	plan.Settings.DeadLetterTopic, plan.Settings.FailOnError = w.deadLetterTopic, w.failOnError
	plan.markSinkKey()
	p.result.Subjects = subjectsOf(r)
	if err := cmp.Or(plan.handleVolatile(w), p.setIdleTimeout(plan, w)); err != nil {
		return err
	}
	if w.deadLetterTopic == r.Topic {
		return syntax.Errorf(w.at("DEAD_LETTER_TOPIC"), "the query writes its results to that topic: choose another DEAD_LETTER_TOPIC")
	}
	if _, exists := p.catalog.Topic(w.deadLetterTopic); w.deadLetterTopic != "" && !exists {
		p.result.CreateTopics = append(p.result.CreateTopics, Topic{Name: w.deadLetterTopic, Partitions: 1, NamedBy: "DEAD_LETTER_TOPIC"})
	}
	return p.checkCycle(plan, w)
}

// setIdleTimeout gives IDLE_TIMEOUT to the stages that hold results back until the watermark moves.
// A stage whose senders all run with the clock follows them instead, or it could get ahead of their rows.
func (p *planner) setIdleTimeout(plan *Plan, w *with) error {
	warning, runs := "", make([]bool, len(plan.Stages))
	for i, s := range plan.Stages {
		var timeout *int64
		senders := s.Inputs
		switch j := s.Join; {
		case j != nil && j.Kind == StreamTable:
			senders = senders[:1] // the watermark ignores the table
		case j != nil && j.Deferred && (j.LeftOuter || j.RightOuter):
			timeout, warning = &j.IdleTimeout, "The join's last unmatched rows wait until a later record arrives. To write them"
		case len(s.Steps) > 0 && s.Steps[0].Aggregate != nil && s.Steps[0].Aggregate.Final:
			timeout, warning = &s.Steps[0].Aggregate.IdleTimeout, "The last window stays open until a later record arrives. To close it"
		}
		runs[i] = len(senders) > 0 && !slices.ContainsFunc(senders, func(sender int) bool { return !runs[sender] })
		if timeout != nil && !runs[i] {
			*timeout, runs[i] = w.idleTimeout, true
		}
	}
	switch {
	case warning != "" && w.idleTimeout == 0:
		p.warn(warning + " when the input is idle, add WITH (IDLE_TIMEOUT='10 SECONDS').")
	case warning == "" && w.idleTimeout != 0:
		return syntax.Errorf(w.at("IDLE_TIMEOUT"), "IDLE_TIMEOUT is for EMIT FINAL and for outer joins with a GRACE PERIOD, and the query has neither: remove it")
	}
	return nil
}

// markSinkKey sets SinkKey on the exchanges into the last stage, if their key reaches the sink
// unchanged. Steps other than Project keep their leading columns.
func (p *Plan) markSinkKey() {
	last, keys := p.Stages[len(p.Stages)-1], len(p.Sink.KeyColumns)
	for _, step := range last.Steps {
		for i := 0; step.Project != nil && i < keys; i++ {
			if exprs := step.Project.Exprs; i >= len(exprs) || exprs[i].Op != expr.OpColumn || exprs[i].Index != i {
				return
			}
		}
	}
	for _, i := range last.Inputs {
		e := p.Stages[i].Exchange
		e.SinkKey = e.Keys == keys && keys > 0
	}
}

// checkSoleWriter refuses the statement's plan if a table's topic would be written by two queries, with
// results or with dead letters. They would replace each other's rows, and delete each other's windows.
func (p *planner) checkSoleWriter(at syntax.Node) error {
	plan := p.result.Plan
	for _, q := range p.catalog.Queries() {
		replaced := q.ID == p.result.Replaces || q.ID == p.result.Supersedes
		for _, topic := range plan.Targets() {
			if !replaced && slices.Contains(q.Plan.Targets(), topic) && (plan.writesTableTo(topic) || q.Plan.writesTableTo(topic)) {
				return syntax.Errorf(at, "the query %s already writes to the topic %s, and only one query may write to a table's topic: "+
					"choose another topic, or first TERMINATE %[1]s", q.ID, syntax.QuoteString(topic))
			}
		}
	}
	return nil
}

// writesTableTo reports whether a persistent query's result is a table in the topic.
func (p *Plan) writesTableTo(topic string) bool { return p.Sink.Table && p.Sink.Topic == topic }

// checkCycle refuses a plan whose output would come back to it through other queries.
func (p *planner) checkCycle(plan *Plan, w *with) error {
	reads := func(plan *Plan, topic string) bool {
		return slices.ContainsFunc(plan.Sources(), func(s *Source) bool { return s.Topic == topic })
	}
	queries := slices.Clone(p.catalog.Queries())
	for topics := plan.Targets(); len(topics) > 0; topics = topics[1:] {
		topic := topics[0]
		if reads(plan, topic) {
			return syntax.Errorf(w, "the query reads the topic %s, which its own output would reach, so records would circle endlessly: write to another topic",
				syntax.QuoteString(topic))
		}
		queries = slices.DeleteFunc(queries, func(q Query) bool {
			downstream := reads(q.Plan, topic)
			if downstream {
				topics = append(topics, q.Plan.Targets()...)
			}
			return downstream
		})
	}
	return nil
}
