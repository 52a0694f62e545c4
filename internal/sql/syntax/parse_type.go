package syntax

import (
	"math"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// simpleKind returns the type without parameters that a word names.
func simpleKind(word string) (kind types.Kind, ok bool) {
	switch word {
	case "INT":
		return types.Int, true
	case "VARCHAR":
		return types.String, true
	case "BOOLEAN", "INTEGER", "BIGINT", "DOUBLE", "STRING", "BYTES", "DATE", "TIME", "TIMESTAMP":
		err := kind.UnmarshalText([]byte(word))
		return kind, err == nil
	}
	return kind, false
}

func (p *parser) dataType() *Type { return p.nestedType(1) }

func (p *parser) nestedType(depth int) *Type {
	t := &Type{Pos: p.token.Pos}
	if depth > maxTypeDepth {
		failAt(t, "the type is nested more than %d levels deep", maxTypeDepth)
	}
	switch kind, simple := simpleKind(p.token.text); {
	case simple && p.token.kind == wordToken:
		p.advance()
		t.Kind = kind
		p.typeSuffix(kind)
		if kind == types.String && p.accept("(") {
			if !p.accept("STRING") { // neither VARCHAR(STRING) nor VARCHAR(20) limits the length
				p.integer("a length", 0, math.MaxInt64)
			}
			p.expect(")")
		}
	case p.token.is("NUMERIC") && p.peek().is("("), p.is("DECIMAL"):
		p.advance()
		p.decimalType(t)
	case p.acceptPhrase("ARRAY", "<"):
		t.Kind, t.Elem = types.Array, p.nestedType(depth+1)
		p.expect(">")
	case p.acceptPhrase("MAP", "<"):
		t.Kind, t.Key = types.Map, p.nestedType(depth+1)
		p.expect(",")
		t.Elem = p.nestedType(depth + 1)
		p.expect(">")
	case p.accept("STRUCT"):
		t.Kind = types.Struct
		if !p.accept("<>") {
			p.structFields(t, depth)
		}
	case p.token.isName():
		t.Name = p.advance().text
	default:
		p.unexpected("a type")
	}
	return t
}

func (p *parser) decimalType(t *Type) {
	if !p.accept("(") {
		p.unexpected("a precision and a scale, as in DECIMAL(10, 2),")
	}
	t.Kind, t.Precision = types.Decimal, int(p.integer("the precision", 1, types.MaxPrecision))
	if p.accept(",") {
		t.Scale = int(p.integer("the scale", 0, int64(t.Precision)))
	}
	p.expect(")")
}

func (p *parser) structFields(t *Type, depth int) {
	seen := map[string]bool{}
	p.expect("<")
	p.listUntil(">", func() {
		name := p.name("the name of a field")
		if seen[name.Text] {
			panic(Errorf(name, "the STRUCT has two fields named %s; rename one", FormatName(name.Text)))
		}
		seen[name.Text] = true
		t.Fields = append(t.Fields, TypeField{Name: name, Type: p.nestedType(depth + 1)})
	})
}
