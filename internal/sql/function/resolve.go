package function

import (
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// binding is a call that matches a signature. The implementation may change params and result.
type binding struct {
	name   string
	args   []Arg
	params []*types.Type // the type to which each argument is converted
	result *types.Type

	volatile bool
	vector   vectorFunc
	limit    *int // Aggregate.Limit

	overTable bool // see ResolveOverTable
	sortBy    []Arg
	values    *TableValues // Aggregate.Table

	generics map[string]*types.Type
	cost     int // how far the arguments are from the signature; the lowest wins
}

// bind chooses the signature that fits the arguments best, and the first of equally good ones.
func bind(name string, kind Kind, args []Arg) (best *binding, chosen *Signature, _ error) {
	f := table()[name]
	switch {
	case f == nil:
		return nil, nil, unknownFunction(name)
	case f.Kind != kind:
		return nil, nil, fmt.Errorf("%s is a function of the kind %s, which cannot be used here", name, f.Kind)
	case f.Lambda || f.Rewritten:
		return nil, nil, mismatch(f, args)
	}
	for i := range f.Signatures {
		b := &binding{name: strings.TrimPrefix(name, postgresPrefix), args: args, generics: map[string]*types.Type{}}
		if s := &f.Signatures[i]; b.matchAll(s) && (best == nil || b.cost < best.cost) {
			best, chosen = b, s
		}
	}
	if best == nil {
		return nil, nil, mismatch(f, args)
	}
	return best, chosen, nil
}

func (b *binding) matchAll(s *Signature) bool {
	var patterns []string
	for _, p := range s.Params {
		n := 1
		if p.Variadic {
			n = max(0, len(b.args)-len(s.Params)+1)
			b.cost++
		}
		patterns = append(patterns, slices.Repeat([]string{p.Type}, n)...)
	}
	if len(patterns) != len(b.args) {
		return false
	}
	for i, arg := range b.args {
		if arg.Unit != (patterns[i] == "UNIT") || !arg.isTextLiteral() && !b.match(patterns[i], arg.Type) {
			return false
		}
	}
	for i, arg := range b.args { // a literal text may stand for a time, so the other arguments decide first
		if arg.isTextLiteral() && !isTemporal(b.instantiate(patterns[i], arg.Type)) && !b.match(patterns[i], arg.Type) {
			return false
		}
	}
	for i, arg := range b.args {
		b.params = append(b.params, b.instantiate(patterns[i], arg.Type))
	}
	b.result = b.instantiate(s.Result, types.NullType)
	return true
}

func (a Arg) isTextLiteral() bool { return a.Const != nil && a.Type.Kind == types.String }

func isTemporal(t *types.Type) bool { return t.Kind >= types.Date && t.Kind <= types.Timestamp }

// splitPattern takes "MAP<K, V>" apart. Only the parts that the pattern has are set.
func splitPattern(pattern string) (outer, key, elem string) {
	outer, elem, _ = strings.Cut(strings.TrimSuffix(pattern, ">"), "<")
	if outer == "MAP" {
		key, elem, _ = strings.Cut(elem, ", ")
	}
	return outer, key, elem
}

func kindNamed(name string) (k types.Kind, ok bool) {
	if name == "INT" {
		return types.Int, true
	}
	err := k.UnmarshalText([]byte(name))
	return k, err == nil
}

func (b *binding) match(pattern string, t *types.Type) bool {
	outer, key, elem := splitPattern(pattern)
	if t.Kind == types.Null || outer == "ANY" || outer == "UNIT" {
		return true
	}
	kind, concrete := kindNamed(outer)
	switch {
	case !concrete:
		if earlier := b.generics[outer]; earlier != nil {
			t = CommonType(earlier, t)
		}
		b.generics[outer] = t
		return t != nil
	case kind != t.Kind:
		b.cost += 2 * (int(kind) - int(t.Kind))
		return t.Numeric() && t.Kind < kind && kind <= types.Double
	default:
		return (key == "" || b.match(key, t.Key)) && (elem == "" || b.match(elem, t.Elem))
	}
}

// instantiate returns the type that a pattern stands for, given the type that matched it.
func (b *binding) instantiate(pattern string, t *types.Type) *types.Type {
	outer, key, elem := splitPattern(pattern)
	kind, concrete := kindNamed(outer)
	inner := types.NullType
	if t.Elem != nil {
		inner = t.Elem
	}
	switch {
	case outer == "ANY" || outer == "UNIT" || kind == types.Struct:
		return t
	case !concrete && b.generics[outer] != nil:
		return b.generics[outer]
	case kind == types.Array:
		return types.ArrayOf(b.instantiate(elem, inner))
	case kind == types.Map:
		return types.MapOf(b.instantiate(key, types.NullType), b.instantiate(elem, inner))
	case kind == types.Decimal:
		return asDecimal(t)
	default:
		return &types.Type{Kind: kind}
	}
}

// conversions returns the conversion of each argument, or nil if none needs one.
func (b *binding) conversions() (all []conversion, _ error) {
	for i, arg := range b.args {
		convert, err := newConversion(arg.Type, b.params[i])
		if err != nil {
			return nil, err
		}
		if convert != nil {
			if all == nil {
				all = make([]conversion, len(b.args))
			}
			all[i] = convert
		}
	}
	return all, nil
}

func mismatch(f *Function, args []Arg) error {
	var given, accepted []string
	for _, arg := range args {
		given = append(given, arg.Type.String())
	}
	if (f.Name == "+" || f.Name == "-") && len(args) == 2 && args[0].Type.Kind == types.Date && args[1].Type.Numeric() {
		return fmt.Errorf("the operator %s does not apply to %s; write DATEADD(DAYS, n, date)", f.Name, strings.Join(given, " and "))
	}
	if f.Category == operatorCategory {
		return fmt.Errorf("the operator %s does not apply to %s; convert with CAST", f.Name, strings.Join(given, " and "))
	}
	for i := range f.Signatures {
		accepted = append(accepted, f.Signatures[i].Format(f.Name))
	}
	return fmt.Errorf("%s does not take (%s); write one of: %s", f.Name, strings.Join(given, ", "), strings.Join(accepted, "; "))
}

// equivalent returns what to write in place of one of PostgreSQL's functions, or "".
func equivalent(name string) string {
	return map[string]string{
		"NOW":       "FROM_UNIXTIME(UNIX_TIMESTAMP())",
		"TO_CHAR":   "FORMAT_TIMESTAMP(time, 'yyyy-MM-dd HH:mm:ss'), which has Java's patterns, or for a number CAST(ROUND(n, 2) AS STRING)",
		"SUBSTR":    "SUBSTRING(text, start, length)",
		"ARRAY_AGG": "COLLECT_LIST(value), which keeps up to 1000 values",
	}[name]
}

func unknownFunction(name string) error {
	if form := equivalent(name); form != "" {
		return fmt.Errorf("there is no function %s; write %s", name, form)
	}
	nearest, distance := "", 3
	for _, f := range All() {
		if len(name) < len(f.Name)+distance {
			if d := editDistance(name, f.Name); d < distance {
				nearest, distance = f.Name, d
			}
		}
	}
	if nearest != "" {
		return fmt.Errorf("there is no function %s; did you mean %s?", name, nearest)
	}
	return fmt.Errorf("there is no function %s; SHOW FUNCTIONS lists them all", name)
}

// editDistance counts the insertions, deletions and replacements that turn a into b.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0]++
		for j := range len(b) {
			if a[i] != b[j] {
				diagonal++
			}
			diagonal, row[j+1] = row[j+1], min(diagonal, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}

// asDecimal returns the DECIMAL that holds every value of an integer or DECIMAL type.
func asDecimal(t *types.Type) *types.Type {
	switch t.Kind {
	case types.Decimal:
		return t
	case types.BigInt:
		return types.DecimalOf(19, 0)
	default:
		return types.DecimalOf(10, 0)
	}
}

// CommonType returns the narrowest type to which both types convert implicitly, or nil. NULL
// converts to every type, numbers widen, and nested types convert part by part.
func CommonType(a, b *types.Type) *types.Type {
	if a.Kind > b.Kind {
		a, b = b, a
	}
	switch {
	case a.Kind == types.Null || a.Equal(b):
		return b
	case a.Numeric() && b.Kind == types.Decimal:
		a = asDecimal(a)
		scale := max(a.Scale, b.Scale)
		return types.DecimalOf(min(max(a.Precision-a.Scale, b.Precision-b.Scale)+scale, types.MaxPrecision), scale)
	case a.Numeric() && b.Numeric():
		return b
	case a.Kind != b.Kind || len(a.Fields) != len(b.Fields):
		return nil
	}
	common := &types.Type{Kind: a.Kind}
	if a.Key != nil {
		common.Key = CommonType(a.Key, b.Key)
		if common.Key == nil {
			return nil
		}
	}
	if a.Elem != nil {
		common.Elem = CommonType(a.Elem, b.Elem)
		if common.Elem == nil {
			return nil
		}
	}
	for i, f := range a.Fields {
		f.Type = CommonType(f.Type, b.Fields[i].Type)
		if f.Type == nil || f.Name != b.Fields[i].Name {
			return nil
		}
		common.Fields = append(common.Fields, f)
	}
	return common
}
