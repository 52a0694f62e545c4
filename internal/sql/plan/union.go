package plan

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// unionOp interleaves the rows of its inputs. The column ids[i] is columns[j][i] of inputs[j].
type unionOp struct {
	inputs  []operator
	columns [][]int
	ids     []int
}

func (u *unionOp) lower(p *planner, need []int, _ bool) *pipe {
	need = union(need)
	stage := new(Stage)
	for j, input := range u.inputs {
		ids := make([]int, len(need))
		for i, id := range need {
			ids[i] = u.columns[j][slices.Index(u.ids, id)]
		}
		stage.Inputs = append(stage.Inputs, input.lower(p, union(ids), false).send(ids, Exchange{Spread: true}))
	}
	return p.newPipe(stage, need)
}

// unionAll plans a query with UNION ALL. The result has the names and the key of the first SELECT.
func (p *planner) unionAll(q *syntax.Query) (*selection, error) {
	var parts []*selection
	var common []*types.Type
	for _, part := range slices.Concat([]*syntax.Query{q}, q.Union) {
		s, err := p.selectOne(part, nil)
		if err != nil {
			return nil, err
		}
		p.settle(&s.flow)
		if s.changing() {
			return nil, syntax.Errorf(part, "UNION ALL combines streams, but this SELECT gives a table")
		}
		parts = append(parts, s)
		if len(s.outputs) != len(parts[0].outputs) {
			return nil, syntax.Errorf(part, "this SELECT has %d columns, but the first has %d: select the same number",
				len(s.outputs), len(parts[0].outputs))
		}
		for i, o := range s.outputs {
			t := p.columns[o.id].Type
			if len(parts) == 1 {
				common = append(common, t)
			} else {
				common[i] = function.CommonType(common[i], t)
				if common[i] == nil {
					return nil, syntax.Errorf(o, "this column is %s, which does not fit the column %s of the first SELECT: CAST it",
						t, syntax.FormatName(parts[0].outputs[i].name))
				}
			}
		}
	}
	u, first := new(unionOp), parts[0]
	for _, s := range parts {
		compute, ids := newCompute(s.op), make([]int, len(common))
		for i, o := range s.outputs {
			n, err := expr.Convert(p.ref(o.id), common[i])
			if err != nil {
				return nil, errorAt(o, err)
			}
			ids[i] = compute.define(p, o.name, n, true)
		}
		u.inputs, u.columns = append(u.inputs, compute), append(u.columns, ids)
	}
	result := &selection{
		flow:    flow{op: u, keyFormat: first.keyFormat, valueFormat: first.valueFormat, topic: first.topic},
		outputs: first.outputs,
	}
	result.setWindow("", 0, nil)
	for i, o := range result.outputs {
		id := p.newColumn(o.name, common[i], o.key >= 0)
		p.columns[id].origin = p.unitedOrigin(parts, i, common[i])
		u.ids, result.outputs[i].id = append(u.ids, id), id
		if o.key >= 0 {
			result.outputs[i].key = len(result.keys)
			result.keys = append(result.keys, key{id: id})
		}
	}
	return result, p.orderOutputs(result, q.OrderBy)
}

// unitedOrigin returns the origin of a column of UNION ALL, whose type is t.
func (p *planner) unitedOrigin(parts []*selection, column int, t *types.Type) expr.Origin {
	var nodes []*expr.Node
	for _, s := range parts {
		n := p.ref(s.outputs[column].id)
		if n.Origin == "" && n.Type.Scale != t.Scale {
			n.Origin = expr.Unscaled
		}
		nodes = append(nodes, n)
	}
	return p.pg.Merge(nodes...)
}
