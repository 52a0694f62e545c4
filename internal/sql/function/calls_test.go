package function

import (
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

func newContext() *Context {
	return &Context{Arena: &types.Arena{}, Now: 2*msPerDay + 5, Random: rand.NewPCG(1, 2)}
}

func constant(t *types.Type, v types.Value) Arg { return Arg{Type: t, Const: &v} }

// parser computes a call such as (SLICE [1 2 3] 2 -1). Every value is a constant Arg.
type parser struct {
	c      *Context
	tokens []string
	called map[string]bool
	err    error // the first one
}

func (p *parser) next() string {
	token := p.tokens[0]
	p.tokens = p.tokens[1:]
	return token
}

func (p *parser) list(end string) (args []Arg) {
	for p.tokens[0] != end {
		args = append(args, p.value())
	}
	p.next()
	return args
}

func (p *parser) check(t *types.Type, v types.Value, err error) Arg {
	if p.err == nil {
		p.err = err
	}
	return constant(t, v)
}

func (p *parser) value() Arg {
	token := p.next()
	if unit, ok := UnitArg(token); ok {
		return unit
	}
	kind, isType := kindNamed(token)
	switch {
	case token == "(":
		name := p.next()
		return p.call(strings.NewReplacer("IS_DISTINCT_FROM", "IS DISTINCT FROM", "POSTGRES_", postgresPrefix).Replace(name), p.list(")"))
	case token == "[":
		elements, t, array := p.list("]"), types.NullType, []byte(nil)
		for _, e := range elements {
			t = CommonType(t, e.Type)
		}
		for _, e := range elements {
			array = types.AppendValue(array, *p.call("CAST", []Arg{e, {Type: t}}).Const)
		}
		return constant(types.ArrayOf(t), types.Value{Bytes: array})
	case token == "DECIMAL":
		return Arg{Type: types.DecimalOf(5, 2)}
	case isType:
		return Arg{Type: &types.Type{Kind: kind}}
	case token == "null":
		return constant(types.NullType, types.NullValue)
	case token == "true" || token == "false":
		return constant(types.BooleanType, types.BoolValue(token == "true"))
	case token[0] == '\'':
		return constant(types.StringType, types.Value{Bytes: []byte(strings.ReplaceAll(token[1:len(token)-1], "''", "'"))})
	case strings.Contains(token, "e"):
		f, err := strconv.ParseFloat(token, 64)
		return p.check(types.DoubleType, types.DoubleValue(f), err)
	case strings.Contains(token, "."):
		t := types.DecimalOf(len(strings.TrimPrefix(token, "-"))-1, len(token)-1-strings.IndexByte(token, '.'))
		v, err := types.ParseDecimal(p.c.Arena, t, []byte(token), types.Exact)
		return p.check(t, v, err)
	}
	digits, long := strings.CutSuffix(token, "L")
	n, err := strconv.ParseInt(digits, 10, 64)
	if long {
		return p.check(types.BigIntType, types.Value{Int: n}, err)
	}
	return p.check(types.IntType, types.Value{Int: n}, err)
}

func (p *parser) call(name string, args []Arg) Arg {
	p.called[WrittenName(name)] = true
	var s *Scalar
	var err error
	switch f := Lookup(name); {
	case name == "CAST":
		s, err = Cast(args[0].Type, args[1].Type)
		args = args[:1]
	case f != nil && f.Kind == AggregateKind:
		return p.aggregate(name, args)
	case f != nil && f.Kind == TableKind:
		s, err = ResolveTable(name, args)
	default:
		s, err = Resolve(name, args)
	}
	if err != nil {
		return p.check(types.NullType, types.NullValue, err)
	}
	var values []types.Value
	for _, arg := range args {
		values = append(values, *arg.Const)
	}
	v, err := s.Call(p.c, values)
	return p.check(s.Result, v, err)
}

func (p *parser) aggregate(name string, columns []Arg) Arg {
	args := slices.Clone(columns)
	for i, column := range columns {
		if column.Type.Kind == types.Array {
			args[i] = Arg{Type: column.Type.Elem}
		}
	}
	g, err := ResolveAggregate(name, args)
	if err != nil {
		return p.check(types.NullType, types.NullValue, err)
	}
	var state []byte
	for row := range columns[0].Const.Len() {
		values := make([]types.Value, len(args))
		for i, column := range columns {
			values[i] = *column.Const
			if args[i].Const == nil {
				values[i] = column.Const.Element(row)
			}
		}
		state, err = g.Add(p.c, state, values)
		p.check(g.Result, types.NullValue, err)
	}
	v, err := g.Value(p.c, state)
	return p.check(g.Result, v, err)
}

func evaluate(call string, called map[string]bool) (Arg, error) {
	tokens := regexp.MustCompile(`'(?:[^']|'')*'|[()\[\]]|[^\s()\[\]]+`).FindAllString(call, -1)
	p := &parser{c: newContext(), tokens: tokens, called: called}
	result := p.value()
	return result, p.err
}

func TestCalls(t *testing.T) {
	text, err := os.ReadFile("testdata/calls.txt")
	if err != nil {
		t.Fatal(err)
	}
	called := map[string]bool{}
	for line := range strings.SplitSeq(string(text), "\n") {
		call, want, ok := strings.Cut(line, " => ")
		if !ok {
			continue
		}
		result, err := evaluate(call, called)
		got := string(appendJSON(nil, result.Type, *result.Const))
		part, fails := strings.CutPrefix(want, "! ")
		if fails != (err != nil) || fails && !strings.Contains(err.Error(), part) || !fails && got != want {
			t.Errorf("%s\n got %.200s, error %v\nwant %s", call, got, err, want)
		}
	}
	for name, f := range table() {
		if !called[WrittenName(name)] && !f.Lambda && !f.Rewritten {
			t.Errorf("%s has no case in testdata/calls.txt", name)
		}
	}
}

func TestCommonPathsDoNotAllocate(t *testing.T) {
	for _, call := range []string{
		"(* 0.908 1000L)", "(< 1 2.5)", "(CONCAT 'a' 'b')", "(SUBSTRING 'abc' 2)", "(UCASE 'abc')", "(LIKE 'abc' 'a%')",
		"(SPLIT 'a,b' ',')", "(FORMAT_TIMESTAMP (FROM_UNIXTIME 1) 'yyyy-MM-dd HH:mm')", "(PARSE_TIMESTAMP '2024-05' 'yyyy-MM')",
	} {
		p := &parser{c: newContext(), tokens: regexp.MustCompile(`'[^']*'|[()]|[^\s()]+`).FindAllString(call, -1)[1:], called: map[string]bool{}}
		name := p.next()
		args := p.list(")")
		s, err := Resolve(name, args)
		if err != nil {
			t.Fatal(err)
		}
		values := make([]types.Value, len(args))
		if n := testing.AllocsPerRun(100, func() {
			for i := range args {
				values[i] = *args[i].Const
			}
			_, err = s.Call(p.c, values)
		}); n > 0 || err != nil {
			t.Errorf("%s: %v allocations, error %v", call, n, err)
		}
	}
}
