package expr

import (
	"regexp"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Origin says what PostgreSQL knows about a value, or about the items of an array, beyond its type here. It is empty
// if both types behave alike. The names are stored in relations.
type Origin string

// The origins.
const (
	// Opaque values have a type whose operations are not those of their type here, such as an interval in a STRING.
	Opaque Origin = "opaque"
	// JSON values are texts of json or jsonb.
	JSON Origin = "json"
	// Enum values are labels, which have the order of their declaration.
	Enum Origin = "enum"
	// UUID values have the order of their bytes, and literals in several forms.
	UUID Origin = "uuid"
	// Real values have single precision.
	Real Origin = "real"
	// Retyped values are exact numbers in another exact type than their own, so they compare alike but compute differently.
	Retyped Origin = "retyped"
	// Unscaled values are numerics whose scale can differ between rows.
	Unscaled Origin = "unscaled"
	// Micros values are times that have lost their digits below a millisecond.
	Micros Origin = "micros"
	// Padded starts the origin of a char(n), and is followed by n.
	Padded Origin = "char "
)

func (o Origin) padded() bool { return strings.HasPrefix(string(o), string(Padded)) }

// Collation says how a database orders text and changes its case. The names are stored in relations.
type Collation string

// The collations. Text that is not from a database has none, and counts as Unicode.
const (
	// ASCII orders by bytes, and has only the letters of ASCII.
	ASCII Collation = "ascii"
	// Unicode orders by bytes, and changes the case of each letter alone.
	Unicode Collation = "unicode"
	// Locale has the order of a language, and the cases of Unicode.
	Locale Collation = "locale"
	// OtherCollation is any other, or a mix of several.
	OtherCollation Collation = "other"
)

var canonicalUUID = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// Equates notes how the equality of values can differ from PostgreSQL's.
func (pg *Postgres) Equates(nodes ...*Node) {
	for _, n := range nodes {
		if n.Origin == Micros {
			pg.Remains(function.Microseconds)
		}
	}
	pg.identifies(nodes)
}

// identifies is Equates without regard to Micros.
func (pg *Postgres) identifies(nodes []*Node) {
	if o := pg.Merge(nodes...); o == Opaque || o == JSON {
		pg.Remains(function.OpaqueValues)
	}
}

// Orders notes how the order of values can differ from PostgreSQL's, unless they are equal.
func (pg *Postgres) Orders(nodes ...*Node) {
	pg.identifies(nodes)
	switch o, t := pg.Merge(nodes...), nodes[0].Type; {
	case pg == nil:
	case t.Nested():
		pg.Remains(function.NestedValues)
	case o == Enum:
		pg.Remains(function.EnumOrder)
	case t.Kind == types.String && (o == "" || o.padded()) && (pg.Collation == Locale || pg.Collation == OtherCollation):
		pg.Remains(function.LocaleOrder)
	}
}

// Merge returns the origin of a value that is any of the given ones, and notes if PostgreSQL would convert them to one type.
func (pg *Postgres) Merge(nodes ...*Node) (o Origin) {
	for _, n := range nodes {
		if o == "" || o == Unscaled && n.Origin != "" || n.Origin == Opaque {
			o = n.Origin
		}
	}
	mixed := slices.ContainsFunc(nodes, func(n *Node) bool {
		return n.Origin != o && !n.Null && !(o == UUID && n.isStringLiteral() && canonicalUUID.Match(n.Bytes))
	})
	switch {
	case mixed && o == Real:
		pg.Remains(function.RealPrecision)
	case mixed && o.padded():
		pg.Remains(function.MixedPadding)
	case mixed && (o == UUID || o == JSON):
		pg.Remains(function.OpaqueValues)
	}
	return o
}

// ComputesWith notes how the result of a function of a value can differ from PostgreSQL's.
func (pg *Postgres) ComputesWith(n *Node) {
	switch n.Origin {
	case Opaque, JSON, Retyped:
		pg.Remains(function.OpaqueValues)
	case Real:
		pg.Remains(function.RealPrecision)
	case Micros:
		pg.Remains(function.Microseconds)
	default:
	}
}

// Divides notes if a quotient can have more digits than PostgreSQL's, because it has at least the scale of the operand n.
func (pg *Postgres) Divides(n *Node) {
	const harmlessScale = 4 // it changes only the fractions of quotients from 10^16 on
	if n.Origin == Unscaled && n.Type.Scale > harmlessScale {
		pg.Remains(function.NumericScale)
	}
}

// withOrigin returns n, or a copy of it that has another origin.
func withOrigin(n *Node, o Origin) *Node {
	if n.Origin == o {
		return n
	}
	c := *n
	c.Origin = o
	return &c
}
