package function

import (
	"cmp"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// With the semantics postgres, a call runs the function's variant of this file if one fits its arguments. A call
// without a variant is trusted only if its function is in sameInPostgres. See ADR 72.

// postgresPrefix starts the names of the variants in the table of functions.
const postgresPrefix = "POSTGRES "

// sameInPostgres names the functions that need no variant, and the operators whose other overloads need none.
var sameInPostgres = []string{
	"+", "-", "*", "/", "%", "IS DISTINCT FROM", "ABS", "AS_VALUE", "CONCAT", "CONCAT_WS", "GREATEST", "LEAST", "MD5", "NULLIF", "PI",
	"COUNT", "MAX", "MIN",
}

// namedInPostgres lists the other functions whose names PostgreSQL has.
const namedInPostgres = "ACOS ARRAY_LENGTH ARRAY_REMOVE ASIN ATAN ATAN2 CBRT CHR COS COSH COT DEGREES ENCODE EXP GENERATE_SERIES INITCAP " +
	"JSON_ARRAY_LENGTH LN LOG POWER RADIANS REGEXP_REPLACE REGEXP_SPLIT_TO_ARRAY SIGN SIN SINH SQRT STDDEV_SAMP TAN TANH"

// NamedInPostgres reports whether PostgreSQL has a function with the name of one that is not known to equal it.
func NamedInPostgres(name string) bool { return slices.Contains(strings.Fields(namedInPostgres), name) }

// PostgresName returns the name by which Resolve and ResolveAggregate find a function's variant.
func PostgresName(name string) string { return postgresPrefix + name }

// PostgresRule compares a call with PostgreSQL. If there is a difference, the function's variant removes it.
// known is false if the call has not been made equal.
func PostgresRule(name string, args []Arg) (_ Difference, known bool) {
	if f := table()[PostgresName(name)]; f != nil {
		if _, s, err := bind(f.Name, f.Kind, args); err == nil {
			return s.difference, true
		}
	}
	return "", slices.Contains(sameInPostgres, name)
}

// variant defines a function's variant.
func (r *registry) variant(name string) *Function { return r.define(PostgresName(name), "") }

// removing sets the difference of the signatures that were added since its last call.
func (f *Function) removing(d Difference) *Function {
	for i := range f.Signatures {
		f.Signatures[i].difference = cmp.Or(f.Signatures[i].difference, d)
	}
	return f
}

func definePostgres(r *registry) {
	r.category = operatorCategory // only the checker uses these names
	for _, op := range []string{"=", "<>", "<", "<=", ">", ">="} {
		r.variant(op).bound("x ANY; y ANY -> BOOLEAN", bindThreeValued).removing(NullComparison)
	}
	r.variant("LIKE").bound("text STRING; pattern STRING | escape STRING -> BOOLEAN", bindLike).removing(NullComparison)
	r.variant("||").row("x STRING; y STRING -> STRING", concat).row("x BYTES; y BYTES -> BYTES", concat).removing(nullConcatenation)
	definePostgresNumbers(r)
	definePostgresSums(r)
	definePostgresText(r)
}

// NaNDifference returns the difference of a comparison that matters even where NULL counts as false, or "".
func NaNDifference(args []Arg) Difference {
	if slices.ContainsFunc(args, func(a Arg) bool { return a.Type.Kind == types.Double && a.Const == nil }) {
		return nanComparison
	}
	return ""
}

// bindThreeValued binds a comparison that is NULL if an argument is, and that orders NaN as Compare does.
func bindThreeValued(b *binding) (rowFunc, error) {
	if _, err := bindComparison(b); err != nil {
		return nil, err
	}
	t, holds, twoValued := b.params[0], outcomes(b.name), b.vector
	b.vector = func(args []*types.Vector, rows []int, out *types.Vector) bool {
		if t.Kind == types.Double || !twoValued(args, rows, out) {
			return false
		}
		for _, row := range rows {
			out.Null[row] = args[0].Null[row] || args[1].Null[row]
		}
		return true
	}
	return func(_ *Context, a []types.Value) (types.Value, error) {
		return boolean(holds[1+Compare(t, a[0], a[1])])
	}, nil
}
