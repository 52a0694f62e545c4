package function

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

func BenchmarkIntegerOperators(b *testing.B) {
	var in, out types.Vector
	in.Reset(types.BigIntType, types.BatchRows)
	out.Reset(types.BigIntType, types.BatchRows)
	rows := make([]int, types.BatchRows)
	for i := range rows {
		rows[i] = i
		in.Set(i, types.Value{Int: int64(i)})
	}
	for _, op := range []string{"+", "*"} {
		b.Run(op, func(b *testing.B) {
			s, _ := Resolve(op, []Arg{{Type: in.Type}, {Type: in.Type}})
			c, args := newContext(), []*types.Vector{&in, &in}
			for b.Loop() {
				s.Run(c, args, rows, &out)
			}
		})
	}
}

func BenchmarkIntegerSum(b *testing.B) {
	g, _ := ResolveAggregate("SUM", []Arg{{Type: types.BigIntType}})
	c, row, state := newContext(), []types.Value{{Int: 3}}, []byte(nil)
	for b.Loop() {
		state, _ = g.Add(c, state, row)
		_, _ = g.Value(c, state)
	}
}
