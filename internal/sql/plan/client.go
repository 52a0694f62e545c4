package plan

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// modeOf returns the mode of a query that a client waits for.
func (p *planner) modeOf(q *syntax.Query) Mode {
	if q.Emit != syntax.EmitNone {
		return Push
	}
	simple := len(q.Joins) == 0 && len(q.Union) == 0 && len(q.GroupBy) == 0 && !hasAggregate(q) && !q.Distinct && q.Qualify == nil
	if r := p.catalog.Relation(q.From.Name); simple && r != nil && r.Table && !q.From.Topic {
		return Pull
	}
	return History
}

// selectStatement plans a SELECT statement. It starts over whenever a failed attempt has shown what to change.
func (p *planner) selectStatement(q *syntax.Query) error {
	for p.samples = map[string]*sample{}; ; {
		assumed := len(p.assumed)
		switch err := p.clientQuery(q); {
		case err == nil:
			return nil
		case len(p.assumed) > assumed:
		case p.retracts && !p.currentRowsOnly: // TOPK, for example, cannot take back a row
			p.currentRowsOnly = true
		default:
			return p.explainAssumed(err)
		}
		*p = planner{
			catalog:         p.catalog,
			props:           p.props,
			text:            p.text,
			samples:         p.samples,
			assumed:         p.assumed,
			currentRowsOnly: p.currentRowsOnly,
			narrowSums:      p.narrowSums,
		}
	}
}

// IsKey reports whether a column is part of the result's key or of its window. A tombstone has only those.
func (c *Client) IsKey(column int) bool {
	return slices.Contains(c.Keys, column) || slices.Contains(c.Bounds, column)
}

// clientQuery is one attempt of selectStatement.
func (p *planner) clientQuery(q *syntax.Query) error {
	p.mode = p.modeOf(q)
	if p.mode == Push && len(q.OrderBy) > 0 {
		return syntax.Errorf(q.OrderBy[0].Expr, "a query with EMIT never ends, so it cannot be sorted: remove EMIT, or use QUALIFY for the top rows")
	}
	if err := p.chooseSemantics(q); err != nil {
		return err
	}
	s, err := p.query(q)
	if err != nil {
		return err
	}
	p.settle(&s.flow)
	client := &Client{Table: s.changing(), Snapshot: s.table && p.mode != Push}
	for i, o := range s.outputs {
		client.Columns = append(client.Columns, types.Field{Name: o.name, Type: p.columns[o.id].Type})
		if o.key >= 0 {
			client.Keys = append(client.Keys, i)
		} else if slices.Contains(s.bounds, o.id) {
			client.Bounds = append(client.Bounds, i)
		}
	}
	ids := s.outputIDs()
	if client.Table && p.props.cacheBytes > 0 {
		client.MergeBytes, ids = p.props.cacheBytes, append(ids, s.wholeKey()...)
	}
	need := union(ids, orderColumns(s.order))
	l := s.op.lower(p, need, false)
	if len(s.order) > 0 {
		l = l.exchange(nil, need, false)
		sort := &Sort{Order: l.placeOrder(s.order)}
		if q.Limit != nil {
			sort.Keep = *q.Limit
		}
		l.add(&Step{Sort: sort}, l.ids)
	}
	l.arrange(ids)
	if q.Limit != nil {
		l.add(&Step{Limit: &Limit{Rows: *q.Limit}}, ids)
	}
	plan := p.complete(l)
	plan.Client = client
	plan.Settings.TableFirst = p.tableFirst()
	if steps := l.stage.Steps; p.mode == Push && len(steps) > 0 && steps[0].Latest != nil && p.props.offsetReset == "latest" {
		// A table's earlier rows are left out only on request, and only where no result is computed from them.
		client.OnlyNew = true
	}
	return plan.handleVolatile(q)
}

// complete creates the result's plan, whose last stage is that of l.
func (p *planner) complete(l *pipe) *Plan {
	p.result.Plan = &Plan{Version: standardVersion, Mode: p.mode, Stages: append(slices.Clip(p.stages), l.stage), Settings: p.props.Settings}
	p.result.Plan.ChecksPadding = p.checksPadding
	return p.result.Plan
}

// Sources returns the sources of the plan's stages.
func (p *Plan) Sources() (sources []*Source) {
	for _, s := range p.Stages {
		if s.Source != nil {
			sources = append(sources, s.Source)
		}
	}
	return sources
}

// SourcesOf returns the sources whose rows reach a stage.
func (p *Plan) SourcesOf(stage int) (sources []*Source) {
	s := p.Stages[stage]
	if s.Source != nil {
		return []*Source{s.Source}
	}
	for _, input := range s.Inputs {
		sources = append(sources, p.SourcesOf(input)...)
	}
	return sources
}

// Targets returns the topics that the plan writes: its sink, and its dead-letter topic if it has one.
func (p *Plan) Targets() []string {
	switch {
	case p.Sink == nil:
		return nil
	case p.Settings.DeadLetterTopic == "":
		return []string{p.Sink.Topic}
	}
	return []string{p.Sink.Topic, p.Settings.DeadLetterTopic}
}

// Feeds reports whether another plan reads a topic that p writes.
func (p *Plan) Feeds(other *Plan) bool {
	return slices.ContainsFunc(other.Sources(), func(s *Source) bool { return slices.Contains(p.Targets(), s.Topic) })
}
