package syntax

import (
	"cmp"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Resolve returns the type that t describes. declared returns the type that CREATE TYPE gave a
// name, or nil. The error is an *Error.
func (t *Type) Resolve(declared func(name string) *types.Type) (*types.Type, error) {
	resolved, err := t.resolve(declared)
	if err != nil {
		return nil, err
	}
	return resolved, CheckTypeSize(t, resolved)
}

func (t *Type) resolve(declared func(name string) *types.Type) (r *types.Type, err error) {
	if t.Name != "" {
		r = cmp.Or(declared(t.Name), postgresTypes[t.Name])
		if r == nil {
			return nil, Errorf(t, "there is no type %s%s", t.Name, typeHint(t.Name))
		}
		return r, nil
	}
	r = &types.Type{Kind: t.Kind, Precision: t.Precision, Scale: t.Scale}
	if t.Key != nil {
		if r.Key, err = t.Key.resolve(declared); err != nil {
			return nil, err
		}
	}
	if t.Elem != nil {
		if r.Elem, err = t.Elem.resolve(declared); err != nil {
			return nil, err
		}
	}
	for _, f := range t.Fields {
		field := types.Field{Name: f.Name.Text}
		if field.Type, err = f.Type.resolve(declared); err != nil {
			return nil, err
		}
		r.Fields = append(r.Fields, field)
	}
	return r, nil
}

// CheckTypeSize returns an *Error if t is nested too deeply or has too many parts. Types can
// share their parts, so a short statement could otherwise describe one of exponential size.
func CheckTypeSize(at Node, t *types.Type) error {
	if parts := 0; !typeFits(t, 1, &parts) {
		return Errorf(at, "the type is too large: it may have %d levels and %d parts", maxTypeDepth, maxTypeParts)
	}
	return nil
}

func typeFits(t *types.Type, depth int, parts *int) bool {
	if t == nil {
		return true
	}
	*parts++
	if depth > maxTypeDepth || *parts > maxTypeParts {
		return false
	}
	for _, f := range t.Fields {
		if !typeFits(f.Type, depth+1, parts) {
			return false
		}
	}
	return typeFits(t.Key, depth+1, parts) && typeFits(t.Elem, depth+1, parts)
}

// typeHint says what to write in place of an unknown type.
func typeHint(name string) string {
	switch name {
	case "CHAR", "CHARACTER", "UUID", "JSON", "JSONB":
		return "; write STRING"
	case "FLOAT4", "REAL":
		return "; write DOUBLE"
	case "LONG":
		return "; write BIGINT"
	case "SMALLINT", "INT2", "TINYINT":
		return "; write INT"
	case "NUMERIC", "NUMBER":
		return "; write DECIMAL(precision, scale)"
	case "DATETIME":
		return "; write TIMESTAMP"
	case "BINARY", "VARBINARY", "BLOB":
		return "; write BYTES"
	}
	known := []string{"BOOLEAN", "INT", "INTEGER", "BIGINT", "DOUBLE", "STRING", "VARCHAR", "BYTES", "DATE", "TIME", "TIMESTAMP"}
	if hint := DidYouMean(name, known); hint != "" {
		return hint
	}
	return "; SHOW TYPES lists the declared types"
}
