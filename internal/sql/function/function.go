package function

import (
	"errors"
	"math/rand/v2"
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// ErrTooLarge is the error of a result or an aggregate's state above types.MaxValueBytes.
var ErrTooLarge = errors.New("the result would be larger than 8 MiB")

// Context is what functions need from the task that runs them.
type Context struct {
	// Arena receives the bytes of results. A result may also alias an argument.
	Arena *types.Arena
	// Now is the clock's time in ms since 1970.
	Now int64
	// Random feeds RANDOM and UUID, which fail if it is nil.
	Random rand.Source
	// Fail, if set, receives the error of each row that Scalar.Run sets to NULL because it failed.
	Fail func(row int, err error)
	// Sequence orders the rows that are added to aggregates, and should not decrease. It decides
	// between the states of EARLIEST_BY_OFFSET or LATEST_BY_OFFSET that Aggregate.Merge combines.
	Sequence int64
	// Steps, if set, is the work that lambdas, searches for patterns and functions of large values
	// may still do. They subtract what they have done, and fail once nothing is left.
	Steps *int
	// Legacy selects ksqlDB's results where those are wrong: see Defect. It must be the same for all calls
	// that have contributed to an aggregate's state.
	Legacy bool
	// Warn, if set, is called when Legacy turns an overflow into a wrong number instead of a failure.
	Warn func(err error)
}

// Arg describes an argument of a call. It is also passed when the call runs, constant or not.
type Arg struct {
	// Type is types.NullType for the literal NULL.
	Type *types.Type
	// Const is the argument's value if that is the same in every row, and otherwise nil. Its bytes
	// must never change.
	Const *types.Value
	// Unit marks an interval unit: see UnitArg.
	Unit bool
}

// rowFunc computes one row. It must not keep the slice.
type rowFunc func(c *Context, a []types.Value) (types.Value, error)

// vectorFunc does the work of Scalar.Run without a call per row. It gives up, and returns false, at a row that may fail.
type vectorFunc func(args []*types.Vector, rows []int, out *types.Vector) (done bool)

// Scalar is an operator, cast or function that is bound to the types of its arguments.
type Scalar struct {
	// Result is the type of the result.
	Result *types.Type
	// Volatile is set if the same arguments may give different results, so that a call with
	// constant arguments must not be computed in advance.
	Volatile bool

	row    rowFunc
	vector vectorFunc // or nil
	// strict makes the result NULL, without a call of row, if any argument is NULL.
	strict  bool
	convert []conversion // for each argument; nil if none is converted
	values  []types.Value
}

// Run computes the given rows of out from the same rows of args, and leaves its other rows alone.
// The caller has reset out to the type Result. A row that fails becomes NULL and goes to c.Fail.
func (s *Scalar) Run(c *Context, args []*types.Vector, rows []int, out *types.Vector) {
	if s.vector != nil && s.convert == nil && s.vector(args, rows, out) {
		return
	}
	s.values = slices.Grow(s.values[:0], len(args))[:len(args)]
	for _, row := range rows {
		for i, arg := range args {
			arg.Load(&s.values[i], row)
		}
		v, err := s.Call(c, s.values)
		if err != nil && c.Fail != nil {
			c.Fail(row, err)
		}
		out.Store(row, &v)
	}
}

// Call computes one row, and may overwrite the elements of args. With an error, the result is NULL.
func (s *Scalar) Call(c *Context, args []types.Value) (types.Value, error) {
	if s.strict {
		for i := range args {
			if args[i].Null {
				return types.NullValue, nil
			}
		}
	}
	if err := convertAll(c, s.convert, args); err != nil {
		return types.NullValue, err
	}
	if err := c.spendOnValues(args...); err != nil {
		return types.NullValue, err
	}
	if c.Steps != nil && *c.Steps < 0 { // small arguments may have a large result
		return types.NullValue, errTooMuchWork
	}
	v, err := s.row(c, args)
	if err == nil && len(v.Bytes) <= types.MaxValueBytes {
		err = c.spendOnValues(v)
	}
	switch {
	case err != nil:
		return types.NullValue, err
	case len(v.Bytes) > types.MaxValueBytes:
		return types.NullValue, ErrTooLarge
	}
	return v, nil
}

// Resolve binds a scalar function, whose name is in upper case, or an operator:
//
//	"+" "-" "*" "/" "%" "||"        two arguments; "+" and "-" also one
//	"=" "<>" "<" "<=" ">" ">="      false, never NULL, if an argument is NULL
//	"IS DISTINCT FROM"              NULL is not distinct from NULL
//	"LIKE"                          text, pattern, and optionally the escape character
//
// The error suggests a name, or lists the function's signatures. TRANSFORM, FILTER and REDUCE
// are only described here (see Function.Lambda).
func Resolve(name string, args []Arg) (*Scalar, error) { return resolveScalar(name, ScalarKind, args) }

// ResolveTable binds a table function. Its Result is an ARRAY, each element of which is one
// output row; NULL means no rows.
func ResolveTable(name string, args []Arg) (*Scalar, error) {
	return resolveScalar(name, TableKind, args)
}

func resolveScalar(name string, kind Kind, args []Arg) (*Scalar, error) {
	b, o, err := bind(name, kind, args)
	if err != nil {
		return nil, err
	}
	row, err := o.scalar(b)
	if err != nil {
		return nil, err
	}
	convert, err := b.conversions()
	if err != nil {
		return nil, err
	}
	return &Scalar{Result: b.result, Volatile: b.volatile, row: row, vector: b.vector, strict: !o.takesNull, convert: convert}, nil
}

// UnitArg returns the argument for an interval unit in upper case, such as DAYS or DAY. It is a
// constant BIGINT, the unit's length in ms.
func UnitArg(word string) (_ Arg, ok bool) {
	var ms int64
	switch word {
	case "MILLISECOND", "MILLISECONDS":
		ms = 1
	case "SECOND", "SECONDS":
		ms = msPerSecond
	case "MINUTE", "MINUTES":
		ms = msPerMinute
	case "HOUR", "HOURS":
		ms = msPerHour
	case "DAY", "DAYS":
		ms = msPerDay
	default:
		return Arg{}, false
	}
	return Arg{Type: types.BigIntType, Const: &types.Value{Int: ms}, Unit: true}, true
}

const (
	msPerSecond = 1000
	msPerMinute = 60 * msPerSecond
	msPerHour   = 60 * msPerMinute
	msPerDay    = 24 * msPerHour
)
