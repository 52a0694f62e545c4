package plan

import (
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// The pseudo-columns.
const (
	rowTime      = "ROWTIME"
	rowPartition = "ROWPARTITION"
	rowOffset    = "ROWOFFSET"
	windowStart  = "WINDOWSTART"
	windowEnd    = "WINDOWEND"
	// rowHeaders exists only in an undeclared topic.
	rowHeaders = "ROWHEADERS"
)

func isPseudo(name string) bool {
	return name == rowTime || name == rowPartition || name == rowOffset || name == windowStart || name == windowEnd
}

// flow is the result of an operator: a stream or a table.
type flow struct {
	op    operator
	table bool
	// final is set for a table that emits each key once, so that it can be treated like a stream.
	final bool
	keys  []key
	// bounds are the ids of the start and the end of the key's window, if keyFormat has one.
	bounds []int
	// keyFormat, valueFormat and topic are those that a sink inherits.
	keyFormat, valueFormat format.Spec
	topic                  string
}

// changing reports whether a later row can replace an earlier one.
func (f *flow) changing() bool { return f.table && !f.final }

// keyIDs returns the key columns without the window.
func (f *flow) keyIDs() (ids []int) {
	for _, k := range f.keys {
		ids = append(ids, k.id)
	}
	return ids
}

// wholeKey returns the columns that identify a row of a table.
func (f *flow) wholeKey() []int { return append(f.keyIDs(), f.bounds...) }

func (f *flow) setWindow(kind format.Window, size int64, bounds []int) {
	f.keyFormat.Window, f.keyFormat.WindowSize, f.bounds = kind, size, bounds
}

// key is a key column of a flow.
type key struct {
	id int
	// forms are the expressions that select the key, the preferred one first.
	forms []form
	// equal are all expressions that joins have made equal to the key.
	equal []*expr.Node
	// padded means that an outer join can have left some of those NULL.
	padded bool
}

// is reports whether an expression has the key's value.
func (k key) is(n *expr.Node) bool {
	return n.Op == expr.OpColumn && n.Index == k.id || slices.ContainsFunc(k.equal, n.Equal) ||
		slices.ContainsFunc(k.forms, func(f form) bool { return f.node.Equal(n) })
}

// form is an expression, checked and as it was written.
type form struct {
	node    *expr.Node
	written syntax.Expr
}

// matches reports whether two expressions are the same. The checker may reduce AS_VALUE(k) or a
// CAST to its operand, but they are written to get a copy of the key, not the key.
func (f form) matches(o form) bool {
	isCopy := func(f form) bool {
		_, column := f.written.(*syntax.Column)
		call, _ := f.written.(*syntax.Call)
		return !column && f.node.Op == expr.OpColumn || call != nil && call.Name == "AS_VALUE"
	}
	return f.node.Equal(o.node) && isCopy(f) == isCopy(o)
}

func (p *planner) columnForm(source string, c named) form {
	return form{node: p.ref(c.id), written: &syntax.Column{Source: source, Name: c.name}}
}

// sourceOp reads a relation. The id of reads[i] is first + i.
type sourceOp struct {
	relation *Relation
	first    int
	reads    []Read
	// condition is the query's WHERE, if this is its only source.
	condition *expr.Node
	// superseded and until are empty, or the id of the column that Latest.Superseded or Latest.Corrections adds.
	superseded, until []int
	// onlyUsed makes a table decode only the columns that the query uses, so that the others may change.
	onlyUsed bool
}

// id returns the id of a pseudo-column, or -1.
func (s *sourceOp) id(part Part) int {
	if i := slices.Index(s.reads, Read{Part: part}); i >= 0 {
		return s.first + i
	}
	return -1
}

func (s *sourceOp) keyIDs() (ids []int) {
	for i, read := range s.reads {
		if read.Part == PartKey {
			ids = append(ids, s.first+i)
		}
	}
	return ids
}

func (s *sourceOp) lower(p *planner, need []int, previous bool) *pipe {
	if !s.relation.Table || p.mode == Pull {
		return s.read(p, need)
	}
	keys := append(s.keyIDs(), without([]int{s.id(PartWindowStart), s.id(PartWindowEnd)}, []int{-1})...)
	ids := slices.Concat(keys, []int{s.id(PartRecordTime), s.id(PartPartition)})
	var declared []int
	for i := 0; i < len(s.relation.Columns) && !s.onlyUsed; i++ {
		declared = append(declared, s.first+i)
	}
	if p.mode == Persistent && !previous && !p.joins {
		// Nothing is computed from previous rows, so all columns are sent, and CREATE OR REPLACE can select others.
		ids, need = append(ids, s.id(PartTime), s.id(PartOffset)), declared
	}
	ids = append(ids, without(need, slices.Concat(ids, s.superseded, s.until))...)
	sender := s.read(p, union(ids, declared)).send(ids, Exchange{Keys: len(keys)})
	latest := &Latest{
		Keys:        len(keys),
		Derived:     s.relation.Derived,
		Previous:    previous,
		Superseded:  len(s.superseded) > 0,
		Corrections: len(s.until) > 0,
	}
	return p.newPipe(&Stage{Inputs: []int{sender}}, ids).add(&Step{Latest: latest}, slices.Concat(ids, s.superseded, s.until))
}

// read returns the stage that decodes the columns need.
func (s *sourceOp) read(p *planner, need []int) *pipe {
	r := s.relation
	source := &Source{
		Relation: r.Name, Topic: r.Topic, Table: r.Table, Layout: r.Layout(), Placement: r.Placement, Undeclared: r.undeclared,
		Earliest: r.Table || p.props.offsetReset == "earliest" || p.mode == History,
	}
	need = union(need)
	if r.Timestamp != nil {
		id := s.first + r.Timestamp.Column
		need = union(need, []int{id})
		source.Timestamp = &Timestamp{Column: slices.Index(need, id), Format: r.Timestamp.Format}
	}
	for _, id := range need {
		source.Read = append(source.Read, s.reads[id-s.first])
	}
	switch {
	case p.mode == Pull:
		source.Lookup = s.lookup()
	case p.mode == History && s.condition != nil && !r.Table:
		source.Range = s.narrow()
	}
	return p.newPipe(&Stage{Source: source}, need)
}

// from plans what FROM or JOIN names.
func (p *planner) from(s syntax.Source) (*input, error) {
	if s.Query != nil {
		return p.subquery(s)
	}
	r, err := p.resolveSource(s)
	if err != nil {
		return nil, err
	}
	if p.mode == Persistent && r.Table && r.KeyFormat.Window != "" {
		return nil, syntax.Errorf(s, "a persistent query cannot read the windowed table %s: declare a stream over its topic %s, with WINDOW_TYPE",
			syntax.FormatName(r.Name), syntax.QuoteString(r.Topic))
	}
	op := &sourceOp{relation: r, first: len(p.columns), onlyUsed: p.needsCurrent}
	in := &input{alias: s.Alias.Text, name: s.Name, source: op}
	if in.alias == "" {
		in.alias = s.Name
	}
	in.flow = flow{op: op, table: r.Table, final: p.mode == Pull, keyFormat: r.KeyFormat, valueFormat: r.ValueFormat, topic: r.Topic}
	add := func(name string, t *types.Type, read Read) named {
		op.reads = append(op.reads, read)
		return named{name: name, id: p.newColumn(name, t, read.Part != PartValue)}
	}
	for i, read := range r.reads() {
		c := add(r.Columns[i].Name, r.Columns[i].Type, read)
		p.columns[c.id].origin = r.Database.Origins[c.name]
		in.columns = append(in.columns, c)
		if read.Part == PartKey {
			in.keys = append(in.keys, key{id: c.id, forms: []form{p.columnForm(in.alias, c)}})
		}
	}
	in.pseudo = []named{
		add(rowTime, types.BigIntType, Read{Part: PartTime}),
		add(rowPartition, types.IntType, Read{Part: PartPartition}),
		add(rowOffset, types.BigIntType, Read{Part: PartOffset}),
	}
	if r.KeyFormat.Window != "" {
		start, end := add(windowStart, types.BigIntType, Read{Part: PartWindowStart}), add(windowEnd, types.BigIntType, Read{Part: PartWindowEnd})
		in.pseudo, in.bounds = append(in.pseudo, start, end), []int{start.id, end.id}
	}
	if r.Table {
		add("record time", types.BigIntType, Read{Part: PartRecordTime})
	}
	if u := r.undeclared; u != nil {
		if op.id(PartRaw) < 0 {
			in.pseudo = append(in.pseudo, add(u.raw.Name, u.raw.Type, Read{Part: PartRaw}))
		}
		in.pseudo = append(in.pseudo, add(rowHeaders, headersType(), Read{Part: PartHeaders}))
	}
	return in, nil
}

// resolveSource returns the relation with a name or, for a client's query, the undeclared topic.
// An unquoted name has lost its case, so it also finds a topic in lower case.
func (p *planner) resolveSource(s syntax.Source) (*Relation, error) {
	topics := []string{s.Name}
	if !s.Topic {
		if r := p.catalog.Relation(s.Name); r != nil {
			return r, nil
		}
		topics = append(topics, strings.ToLower(s.Name))
	}
	for _, topic := range topics {
		if _, exists := p.catalog.Topic(topic); exists && p.mode == Persistent {
			return nil, syntax.NotFoundf(s, "there is no stream or table %s, only a topic: declare one with CREATE STREAM ... WITH (KAFKA_TOPIC=%s)",
				syntax.FormatName(s.Name), syntax.QuoteString(topic))
		} else if exists {
			return p.undeclared(topic)
		}
	}
	if s.Topic {
		return nil, syntax.NotFoundf(s, "there is no topic %s; SHOW TOPICS lists them", syntax.QuoteString(s.Name))
	}
	return p.relation(s, s.Name)
}

// subquery plans a SELECT in FROM.
func (p *planner) subquery(s syntax.Source) (*input, error) {
	if q := s.Query; q.Limit != nil || len(q.OrderBy) > 0 {
		return nil, syntax.Errorf(q, "a subquery cannot have ORDER BY or LIMIT: move them to the outer query, or use QUALIFY")
	}
	inner, err := p.query(s.Query)
	if err != nil {
		return nil, err
	}
	if err := inner.checkNames(); err != nil {
		return nil, err
	}
	in := &input{flow: inner.flow, alias: s.Alias.Text, pseudo: inner.pseudo}
	in.keys = slices.Clone(in.keys)
	for i := range in.keys {
		in.keys[i].forms, in.keys[i].equal = nil, nil
	}
	for _, o := range inner.outputs {
		c := named{name: o.name, id: o.id}
		in.columns = append(in.columns, c)
		if o.key >= 0 {
			in.keys[o.key].forms = append(in.keys[o.key].forms, p.columnForm(in.alias, c))
		}
	}
	if !in.table && slices.ContainsFunc(in.keys, func(k key) bool { return k.forms == nil }) {
		in.keys = nil
		in.setWindow("", 0, nil)
	}
	return in, nil
}
