package sql

import (
	"context"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/job"
)

// imported is how an imported statement differs from one that a user types.
type imported struct {
	// owner replaces the session's principal as the owner of what the statement creates.
	owner  *job.Owner
	paused bool
	// types, valueColumns, written and database are those of Exported.
	types        map[string]*types.Type
	valueColumns map[string]int
	written      bool
	database     plan.Database
}

// Import executes an exported statement with the rights of the session's principal, and sets its
// properties in the session. It does nothing if the type, stream or table exists, or a query with the
// same text does.
//
// What it creates belongs to owner, unless x.OwnerDeleted is set. The caller must have checked that the
// client may act as owner.
func (s *Session) Import(ctx context.Context, x Exported, owner access.Principal) error {
	maps.Copy(s.Properties, x.Properties)
	statement, err := s.Parse(x.Statement)
	if err != nil {
		return err
	}
	d := s.engine.definitions(s.tenant)
	switch tree := statement.Tree.(type) {
	case *syntax.CreateType:
		tree.IfNotExists = true
	case *syntax.Create:
		if d.relation(tree.Name.Text) != nil {
			return nil
		}
	case *syntax.InsertSelect:
		if slices.ContainsFunc(d.queries, func(q *storedQuery) bool { return q.spec.Statement == statement.Text }) {
			return nil
		}
	default:
		return errorf(Invalid, nil, "a definition must be a CREATE of a type, stream or table, or an INSERT INTO with a SELECT")
	}
	named, err := parseTypes(x.Types)
	if err != nil {
		return err
	}
	s.imported = imported{new(metadata.OwnerOf(owner)), x.Paused, named, x.ValueColumns, x.Written, x.Database}
	if x.OwnerDeleted {
		s.imported.owner = &job.Owner{Name: x.Owner, Stored: true, Deleted: true}
	}
	_, err = s.Execute(ctx, statement)
	s.imported = imported{}
	return err
}

// parseTypes parses Exported.Types.
func parseTypes(texts map[string]string) (map[string]*types.Type, error) {
	named := map[string]*types.Type{}
	for name, text := range texts {
		tree, err := syntax.ParseType(text)
		if err == nil {
			named[name], err = tree.Resolve(func(string) *types.Type { return nil })
		}
		if err != nil {
			return nil, errorf(Invalid, nil, "reading the type %.100q: %v", name, err)
		}
	}
	return named, nil
}
