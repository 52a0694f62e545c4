package expr

import (
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

func (c *checker) subscript(e *syntax.Subscript) *Node {
	x, index := c.check(e.X), c.check(e.Index)
	key := types.BigIntType
	switch x.Type.Kind {
	case types.Array:
	case types.Map:
		key = x.Type.Key
	case types.Struct:
		fail(e, "[ ] does not apply to a STRUCT; write value->field")
	default:
		fail(e, "[ ] applies to an ARRAY or a MAP, but this is of type %s", x.Type)
	}
	if !key.Equal(function.CommonType(index.Type, key)) {
		fail(e.Index, "the subscript of %s must be of type %s, not %s", x.Type, key, index.Type)
	}
	return c.node(OpSubscript, x.Type.Elem, x, c.cast(e, index, key))
}

func (c *checker) field(e *syntax.Field) *Node {
	x := c.check(e.X)
	switch x.Type.Kind {
	case types.Struct:
	case types.Map:
		fail(e, "-> does not apply to a MAP; write map['key']")
	case types.String:
		fail(e, "-> does not apply to a STRING; to read JSON text, write EXTRACTJSONFIELD(text, '$.field')")
	default:
		fail(e, "-> applies to a STRUCT, but this is of type %s", x.Type)
	}
	i := x.Type.FieldIndex(e.Name)
	if i < 0 {
		failNoField(e, x.Type, e.Name)
	}
	return c.compute(FieldOf(c.fold(x), i))
}

func failNoField(at syntax.Node, t *types.Type, name string) {
	names := make([]string, len(t.Fields))
	for i, f := range t.Fields {
		names[i] = f.Name
	}
	fail(at, "there is no field %s in %s%s", syntax.FormatName(name), t, syntax.DidYouMean(name, names))
}

// typedList checks the elements, keys or values of a constructor, and converts them to one type.
func (c *checker) typedList(at syntax.Node, all []syntax.Expr, what string) ([]*Node, *types.Type) {
	if len(all) == 0 {
		fail(at, "%s cannot be empty, since their type would be unknown; add at least one", what)
	}
	nodes, t := c.unifyAll(all, c.checkEach(all), what)
	if t.Kind == types.Null {
		fail(at, "%s are all NULL, so their type is unknown; write CAST(NULL AS type) for one", what)
	}
	return nodes, t
}

func (c *checker) array(e *syntax.Array) *Node {
	elements, t := c.typedList(e, e.Elements, "the elements of an ARRAY")
	return &Node{Op: OpBuild, Type: types.ArrayOf(t), Args: elements}
}

func (c *checker) mapOf(e *syntax.Map) *Node {
	keys, keyType := c.typedList(e, e.Keys, "the keys of a MAP")
	values, valueType := c.typedList(e, e.Values, "the values of a MAP")
	n := &Node{Op: OpBuild, Type: types.MapOf(keyType, valueType)}
	for i, key := range keys {
		n.Args = append(n.Args, key, values[i])
	}
	return n
}

func (c *checker) structOf(e *syntax.Struct) *Node {
	args, seen := c.checkEach(e.Values), map[string]bool{}
	var fields []types.Field
	for i, name := range e.Names {
		if seen[name.Text] {
			fail(name, "the STRUCT has two fields named %s; rename one", syntax.FormatName(name.Text))
		}
		seen[name.Text] = true
		fields = append(fields, types.Field{Name: name.Text, Type: args[i].Type})
	}
	return &Node{Op: OpBuild, Type: types.StructOf(fields...), Args: args}
}
