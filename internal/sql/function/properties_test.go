package function

import (
	"encoding/hex"
	"encoding/json"
	"math"
	"math/big"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func randomType(r *rand.Rand, depth int) *types.Type {
	switch kind := types.Kind(r.IntN(int(types.Timestamp) + 1 + 3*min(depth, 1))); kind {
	case types.Decimal:
		return pick(r, types.DecimalOf(1, 1), types.DecimalOf(18, 0), types.DecimalOf(18, 18), types.DecimalOf(40, 20))
	case types.Array:
		return types.ArrayOf(randomType(r, depth-1))
	case types.Map:
		return types.MapOf(types.StringType, randomType(r, depth-1))
	case types.Struct:
		return types.StructOf(types.Field{Name: "A", Type: randomType(r, depth-1)}, types.Field{Name: "B", Type: types.IntType})
	default:
		return &types.Type{Kind: kind}
	}
}

func randomValue(r *rand.Rand, t *types.Type) (v types.Value) {
	switch kind := t.Kind; {
	case kind == types.Null || r.IntN(8) == 0:
		return types.NullValue
	case kind == types.Boolean:
		v.Int = r.Int64N(2)
	case kind == types.Time:
		v.Int = r.Int64N(msPerDay)
	case kind == types.Double:
		v = types.DoubleValue(pick(r, 0, -1.5, 45, 1e-320, -1e308, math.NaN(), math.Inf(1)))
	case kind == types.Decimal:
		z := pick(r, big.NewInt(0), big.NewInt(-5), new(big.Int).Sub(types.Pow10(t.Precision), big.NewInt(1)))
		v, _ = types.DecimalValue(&types.Arena{}, t, z, t.Scale, types.Exact)
	case kind == types.String || kind == types.Bytes:
		v.Bytes = []byte(pick(r, "", "a", "é😀", "\xff\x00", "abcd", "12345678", "hex", "utf8", "base64", "UTC", "$.a[0]", "$1\\", "(a)|", "%_",
			`{"a":[1,"\ud83d"]}`, "[1, {}]", "yyyy-MM-dd[ HH]", "GYwWEQ'", "AnNSz", "2024-02-30", "-1e999", "a://b:1/c?d=%#e", `\u12`, `\p{`))
	case t.Nested():
		for i := range map[types.Kind]int{types.Array: r.IntN(4), types.Map: 2 * r.IntN(2), types.Struct: 2}[kind] {
			v.Bytes = types.AppendValue(v.Bytes, randomValue(r, partType(t, i)))
		}
	case kind == types.Int || kind == types.Date:
		v.Int = pick[int64](r, 0, 1, 2, -1, -20, 400, math.MinInt32, math.MaxInt32)
	default:
		v.Int = pick[int64](r, 0, 1, -1, 1<<40, math.MinInt64, math.MaxInt64)
	}
	return v
}

// randomArgs returns arguments that often fit a signature. Only an aggregate's settings are constant.
func randomArgs(r *rand.Rand, s *Signature) (args []Arg) {
	b := &binding{generics: map[string]*types.Type{"T": randomType(r, 2), "K": types.StringType, "V": randomType(r, 1)}}
	for _, p := range s.Params {
		arg := Arg{Type: b.instantiate(p.Type, pick(r, b.generics["T"], randomType(r, 1)))}
		switch {
		case p.Type == "UNIT":
			arg, _ = UnitArg("DAYS")
		case p.Name == "k" || p.Name == "n" || p.Name == "ignore_nulls":
			arg.Const = &types.Value{Int: pick[int64](r, 1, 3)}
		case r.IntN(20) == 0:
			arg.Type = types.NullType
		}
		args = append(args, arg)
	}
	return args
}

func randomRow(r *rand.Rand, args []Arg) (row []types.Value) {
	for _, arg := range args {
		if arg.Const != nil {
			row = append(row, *arg.Const)
		} else {
			row = append(row, randomValue(r, arg.Type))
		}
	}
	return row
}

// checkScalar runs random rows, and compares Run with Call.
func checkScalar(t *testing.T, r *rand.Rand, s *Scalar, args []Arg) {
	t.Helper()
	c, out := newContext(), &types.Vector{}
	for range 10 {
		row := randomRow(r, args)
		var vectors []*types.Vector
		for i, arg := range args {
			vectors = append(vectors, &types.Vector{})
			vectors[i].Reset(arg.Type, 2)
			vectors[i].Set(1, row[i])
		}
		out.Reset(s.Result, 2)
		s.Run(c, vectors, []int{1}, out)
		v, _ := s.Call(c, slices.Clone(row))
		wrongForm := s.Result.HoldsBytes() && v.Int != 0 || !s.Result.HoldsBytes() && len(v.Bytes) > 0 || v.Int != wrapTo(s.Result, v.Int)
		if wrongForm || len(v.Bytes) > types.MaxValueBytes || !s.Volatile && !Equal(s.Result, v, out.At(1)) {
			t.Fatalf("%v gives the %s %v from Call and %v from Run", row, s.Result, v, out.At(1))
		}
	}
}

func TestEverySignatureSurvivesRandomValues(t *testing.T) {
	for name, f := range table() {
		if f.Lambda || f.Rewritten {
			continue
		}
		t.Run(name, func(t *testing.T) {
			r, resolved := rand.New(rand.NewPCG(1, 1)), 0
			for i := range 60 * len(f.Signatures) {
				args := randomArgs(r, &f.Signatures[i%len(f.Signatures)])
				if f.Kind == AggregateKind {
					if g, err := ResolveAggregate(name, args); err == nil {
						if !strings.HasPrefix(name, retractingPrefix) { // those are only for tables, which have no sessions to merge
							checkMerging(t, r, g, args)
						}
						checkRetracting(t, r, name, args)
						resolved++
					}
				} else if s, err := resolveScalar(name, f.Kind, args); err == nil {
					checkScalar(t, r, s, args)
					resolved++
				}
			}
			if resolved == 0 {
				t.Error("no call was resolved")
			}
		})
	}
}

func TestCastsSurviveRandomValues(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 5000 {
		from := randomType(r, 2)
		if s, err := Cast(from, randomType(r, 2)); err == nil {
			checkScalar(t, r, s, []Arg{{Type: from}})
		}
	}
}

// checkRetracting checks that an aggregate over a table depends only on the rows that it still has.
func checkRetracting(t *testing.T, r *rand.Rand, name string, args []Arg) {
	t.Helper()
	g, err := ResolveOverTable(name, args)
	if err != nil {
		t.Fatal(err)
	} else if !g.CanRetract() {
		return
	}
	g.Limit = 3
	c, rows, kept := newContext(), make([][]types.Value, 12), r.IntN(8)
	for i := range rows {
		rows[i] = randomRow(r, args)
	}
	apply := func(f func(*Context, []byte, []types.Value) ([]byte, error), state []byte, rows [][]types.Value) []byte {
		for _, i := range r.Perm(len(rows)) {
			if state, err = f(c, state, slices.Clone(rows[i])); err != nil {
				t.Fatal(err)
			}
		}
		return state
	}
	got, _ := g.Value(c, apply(g.Retract, apply(g.Add, nil, rows), rows[kept:]))
	if want, _ := g.Value(c, apply(g.Add, nil, rows[:kept])); !Equal(g.Result, got, want) {
		t.Fatalf("retracting gives %s, not %s", appendText(nil, g.Result, got), appendText(nil, g.Result, want))
	}
}

// checkMerging checks that merging equals adding.
func checkMerging(t *testing.T, r *rand.Rand, g *Aggregate, args []Arg) {
	t.Helper()
	c, rows := newContext(), make([][]types.Value, 8)
	for i := range rows {
		rows[i] = randomRow(r, args)
		for j, arg := range args { // sums of doubles depend on their order unless the numbers are small
			if g.Result.Kind == types.Double && arg.Type.Kind == types.Double && !rows[i][j].Null {
				rows[i][j] = types.DoubleValue(float64(r.IntN(1000)))
			} else if g.Result.Kind == types.Double && arg.Type.Kind == types.Array {
				rows[i][j].Bytes = types.AppendValue(nil, types.DoubleValue(float64(i)))
			}
		}
	}
	add := func(from, to int) (state []byte) {
		for i := from; i < to; i++ {
			var err error
			c.Sequence = int64(i)
			if state, err = g.Add(c, state, slices.Clone(rows[i])); err != nil {
				t.Fatal(err)
			}
		}
		return state
	}
	split := r.IntN(len(rows) + 1)
	merged, err := g.Merge(c, add(0, split), add(split, len(rows)))
	if err != nil {
		t.Fatal(err)
	}
	x, _ := g.Value(c, merged)
	y, _ := g.Value(c, add(0, len(rows)))
	if !Equal(g.Result, x, y) && (g.Result.Kind != types.Double || !(math.Abs(x.Double()-y.Double()) < 1e-4)) {
		t.Fatalf("merging gives %s, not %s", appendText(nil, g.Result, x), appendText(nil, g.Result, y))
	}
}

func TestCountDistinctEstimates(t *testing.T) {
	c := newContext()
	g, _ := ResolveAggregate("COUNT_DISTINCT", []Arg{{Type: types.BigIntType}})
	for _, n := range []int64{512, 513, 900, 40_000, 300_000} {
		var halves [2][]byte
		for i := range n {
			halves[i%2], _ = g.Add(c, halves[i%2], []types.Value{{Int: i}})
		}
		state, _ := g.Merge(c, halves[0], halves[1])
		if v, _ := g.Value(c, state); math.Abs(float64(v.Int-n)) > 0.025*float64(n) || n == 512 && v.Int != n {
			t.Errorf("%d values are counted as %d", n, v.Int)
		}
	}
}

// These states are stored in changelogs, so they must never change.
func TestStoredStates(t *testing.T) {
	var got strings.Builder
	for _, f := range All() {
		for _, typ := range []*types.Type{types.IntType, types.DecimalOf(3, 1), types.StringType} {
			args, row := []Arg{{Type: typ}}, []types.Value{{Int: 3}}
			if typ.HoldsBytes() {
				row[0] = types.Value{Bytes: []byte("a")}
			}
			if strings.HasPrefix(f.Name, "TOPK") || f.Name == "CORRELATION" {
				args, row = append(args, constant(types.IntType, types.Value{Int: 2})), append(row, types.Value{Int: 2})
			}
			if g, err := ResolveAggregate(f.Name, args); err == nil {
				again := slices.Clone(row)
				state, _ := g.Add(&Context{Arena: &types.Arena{}, Sequence: 7, Legacy: true}, nil, row)
				got.WriteString(f.Name + " " + typ.String() + " " + hex.EncodeToString(state) + "\n")
				g, _ = ResolveOverTable(f.Name, args)
				if ofTable, _ := g.Add(&Context{Arena: &types.Arena{}, Sequence: 7, Legacy: true}, nil, again); !slices.Equal(ofTable, state) {
					got.WriteString(f.Name + " " + typ.String() + " of a table " + hex.EncodeToString(ofTable) + "\n")
				}
			}
		}
	}
	for _, name := range []string{"MIN", "MAX"} {
		name, _ = RetractingName(name)
		g, _ := ResolveOverTable(name, []Arg{{Type: types.IntType}})
		var state []byte
		for _, n := range []int64{3, 4, 3} {
			state, _ = g.Add(newContext(), state, []types.Value{{Int: n}})
		}
		got.WriteString(name + " INTEGER of a table " + hex.EncodeToString(state) + "\n")
	}
	for _, name := range []string{PostgresName("SUM"), PostgresName("AVG")} {
		for _, typ := range []*types.Type{types.IntType, types.BigIntType, types.DecimalOf(3, 1)} {
			g, _ := ResolveOverTable(name, []Arg{{Type: typ}})
			state, _ := g.Add(newContext(), nil, []types.Value{{Int: 3}})
			got.WriteString(name + " " + typ.String() + " " + hex.EncodeToString(state) + "\n")
		}
	}
	compareWithFile(t, "testdata/states.txt", got.String())
}

func callWithTexts(name string, texts ...string) (types.Value, error) {
	var args []Arg
	var values []types.Value
	for _, text := range texts {
		args, values = append(args, Arg{Type: types.StringType}), append(values, types.Value{Bytes: []byte(text)})
	}
	s, err := Resolve(name, args)
	if err != nil {
		return fail(err)
	}
	return s.Call(newContext(), values)
}

func FuzzPatterns(f *testing.F) {
	f.Add("2024-05-17 9:05 PM Europe/Paris", "yyyy-MM-dd[ h:mm a][ VV]", int64(0))
	f.Add("-0001 W53 +01:00", "uuuu 'W'ww XXX", int64(math.MinInt64))
	f.Add("a$1", `[^]\p{Alpha}]\Q(\E(a)`, int64(1))
	f.Fuzz(func(t *testing.T, text, pattern string, ms int64) {
		for _, call := range [][]string{{"PARSE_TIMESTAMP", text, pattern}, {"REGEXP_REPLACE", text, pattern, text}, {"LIKE", text, pattern}} {
			if v, err := callWithTexts(call[0], call[1:]...); v.Null != (err != nil) {
				t.Errorf("%s gives %v and the error %v", call[0], v, err)
			}
		}
		if p, err := compileTimePattern(pattern); err == nil {
			if _, err := formatTime(newContext(), timeFormat{kind: types.Timestamp, pattern: p, zone: time.UTC}, types.Value{Int: ms}); err != nil {
				t.Error(err)
			}
		}
	})
}

// JSON_CONCAT of one object takes it apart and writes it again, so encoding/json must read the same.
func FuzzJSON(f *testing.F) {
	f.Add(` {"a\u00e9\"" : [1 , {"b":"]"}], "c":true,"c" :-1e3 } `, "$.c")
	f.Add(`["\ud83d\ude00",[]`, `$[0]["x"]`)
	f.Fuzz(func(t *testing.T, text, path string) {
		if v, err := callWithTexts("EXTRACTJSONFIELD", text, path); err != nil && !v.Null {
			t.Errorf("a value comes with the error %v", err)
		}
		var want, got map[string]any
		if json.Unmarshal([]byte(text), &want) != nil || want == nil {
			return
		}
		v, err := callWithTexts("JSON_CONCAT", text)
		if err != nil || json.Unmarshal(v.Bytes, &got) != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %s, error %v", v.Bytes, err)
		}
	})
}
