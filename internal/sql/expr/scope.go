package expr

import (
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Scope gives meaning to the names in an expression. Its errors are passed on unchanged.
type Scope interface {
	// Column resolves a reference that is not a lambda's parameter, or says why it cannot.
	Column(ref *syntax.Column) (*Node, error)
	// Replace is called for each sub-expression before it is checked, from the top down, except
	// for those that use the parameter of an enclosing lambda. A result other than nil takes the
	// place of the sub-expression. This is how the planner turns aggregate calls, GROUP BY
	// expressions and table functions into columns. Replace may call Check.
	Replace(e syntax.Expr) (*Node, error)
	// Type returns the type that CREATE TYPE gave a name, or nil.
	Type(name string) *types.Type
}

// emptyScope is the scope of an expression that stands alone.
type emptyScope struct{}

func (emptyScope) Column(ref *syntax.Column) (*Node, error) {
	return nil, syntax.Errorf(ref, "%s would be a column, but no row is read here; for text, use single quotes", syntax.Format(ref))
}

//nolint:nilnil // nil means that the expression stays
func (emptyScope) Replace(syntax.Expr) (*Node, error) { return nil, nil }

func (emptyScope) Type(string) *types.Type { return nil }
