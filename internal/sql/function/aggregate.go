package function

import "github.com/polylog-mq/polylog/internal/sql/types"

// Aggregate is an aggregate function that is bound to the types of its arguments.
//
// Its state is bytes, in an encoding that never changes. The state of no rows is empty. Add,
// Retract and Merge change the state in place where they can, may append to it, and return the
// new state, which aliases no other argument. So pass a slice whose spare capacity may be
// overwritten. After an error they return the state unchanged.
type Aggregate struct {
	// Result is the type of the result.
	Result *types.Type
	// Limit is the most elements that COLLECT_LIST and COLLECT_SET keep. The caller may change the
	// default, DefaultCollectLimit, before the first use.
	Limit int
	// Table is nil unless the function is bound by ResolveOverTable and collects values. The caller
	// may set its fields before the first use.
	Table *TableValues

	convert []conversion
	accumulator
}

// accumulator is the implementation of an Aggregate.
type accumulator struct {
	add, retract func(c *Context, state []byte, a []types.Value) ([]byte, error)
	merge        func(c *Context, state, later []byte) ([]byte, error)
	value        func(c *Context, state []byte) (types.Value, error)
}

// ResolveAggregate binds an aggregate function, whose name is in upper case. COUNT(*) is COUNT
// without arguments. Settings, such as the k of TOPK, must have Arg.Const.
func ResolveAggregate(name string, args []Arg) (*Aggregate, error) {
	b, o, err := bind(name, AggregateKind, args)
	if err != nil {
		return nil, err
	}
	return b.aggregateOf(o)
}

// ResolveOverTable is ResolveAggregate for the rows of a table. If the function can retract, its result
// depends only on the rows that the group has now, and neither on their order nor on earlier rows. Its
// states cannot be merged. The arguments of COLLECT_LIST after the first are those by which it sorts.
func ResolveOverTable(name string, args []Arg) (*Aggregate, error) {
	var sortBy []Arg
	if name == "COLLECT_LIST" && len(args) > 1 {
		args, sortBy = args[:1], args[1:]
	}
	b, o, err := bind(name, AggregateKind, args)
	if err != nil {
		return nil, err
	}
	b.overTable, b.sortBy = true, sortBy
	return b.aggregateOf(o)
}

func (b *binding) aggregateOf(o *Signature) (_ *Aggregate, err error) {
	g := &Aggregate{Limit: DefaultCollectLimit}
	b.limit = &g.Limit
	if g.accumulator, err = o.aggregate(b); err != nil {
		return nil, err
	}
	if g.convert, err = b.conversions(); err != nil {
		return nil, err
	}
	g.Result, g.Table = b.result, b.values
	return g, nil
}

// Add adds a row to the state. args has a value for every argument, the constant ones included,
// and may be overwritten.
func (g *Aggregate) Add(c *Context, state []byte, args []types.Value) ([]byte, error) {
	if err := convertAll(c, g.convert, args); err != nil {
		return state, err
	}
	return g.add(c, state, args)
}

// CanRetract reports whether Retract may be called on a result of ResolveOverTable, and so whether
// the function works on a table that changes.
func (g *Aggregate) CanRetract() bool { return g.retract != nil }

// Retract removes a row that was added before. args is as for Add.
func (g *Aggregate) Retract(c *Context, state []byte, args []types.Value) ([]byte, error) {
	if err := convertAll(c, g.convert, args); err != nil {
		return state, err
	}
	return g.retract(c, state, args)
}

// Merge adds the rows of another state, which count as the later ones. It does not change later.
func (g *Aggregate) Merge(c *Context, state, later []byte) ([]byte, error) {
	return g.merge(c, state, later)
}

// Value returns the result for a state. Its bytes are in c.Arena, so they outlast changes to the
// state. With an error, the result is NULL.
func (g *Aggregate) Value(c *Context, state []byte) (types.Value, error) {
	v, err := g.value(c, state)
	if err != nil {
		return types.NullValue, err
	}
	return v, nil
}
