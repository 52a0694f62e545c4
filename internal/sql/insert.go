package sql

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/local"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Inserter writes rows to the topic of a stream or table. It holds nothing that must be released,
// and is not safe for concurrent use.
type Inserter struct {
	// Columns are the key columns and the value columns.
	Columns []types.Field

	caller   caller
	relation *plan.Relation
	keys     int
	encoder  *local.RecordEncoder
}

func (x *execution) insertValues(ctx context.Context) (Answer, error) {
	planned, _, err := x.planCurrent(ctx, x.statement)
	if err != nil {
		return nil, err
	}
	key, value, timestamp, err := planned.Insert.Evaluate(&function.Context{
		Arena:  &types.Arena{},
		Now:    x.engine.now(),
		Random: randomSource{},
	})
	if err != nil {
		return nil, errorf(Invalid, x.statement.Tree, "%w", err)
	}
	in, err := x.newInserter(ctx, planned)
	if err != nil {
		return nil, err
	}
	r, err := in.encoder.Encode(key, value, timestamp)
	if err == nil {
		err = in.write(ctx, []record.Record{r})
	}
	return &Done{"1 row inserted."}, err
}

// NewInserter returns an Inserter for a target that is written as in a statement: without
// quotes its case does not matter.
func (s *Session) NewInserter(ctx context.Context, target string) (in *Inserter, _ error) {
	err := s.attempt("", func() error {
		if err := s.engine.broker.Metadata.AwaitDefinitions(); err != nil {
			return err
		}
		// The planner checks the target, by way of a statement that inserts NULL everywhere.
		tree := &syntax.InsertValues{Target: syntax.Name{Text: target}}
		parsed, _ := syntax.ParseExpr(target)
		if name, ok := parsed.(*syntax.Column); ok && name.Source == "" {
			tree.Target.Text = name.Name
		}
		if r := s.engine.definitions(s.tenant).relation(tree.Target.Text); r != nil && r.declared != nil {
			layout := r.declared.Layout()
			for range len(layout.KeyColumns) + len(layout.ValueColumns) {
				tree.Values = append(tree.Values, &syntax.Literal{Kind: types.Null, Text: "NULL"})
			}
		}
		planned, _, err := s.plan(ctx, Statement{Tree: tree})
		if err == nil {
			in, err = s.newInserter(ctx, planned)
		}
		return err
	})
	return in, err
}

func (c *caller) newInserter(ctx context.Context, planned *plan.Result) (*Inserter, error) {
	r := planned.Insert.Relation
	if err := c.authorize(access.Produce, r.Topic); err != nil {
		return nil, err
	}
	ids, _, err := c.register(ctx, planned.Subjects)
	if err != nil {
		return nil, err
	}
	layout := r.Layout()
	encoder, err := local.NewRecordEncoder(&layout, ids.key, ids.value, blockingSchemas{c.registry()})
	if err != nil {
		return nil, err
	}
	return &Inserter{
		Columns:  slices.Concat(layout.KeyColumns, layout.ValueColumns),
		caller:   *c,
		relation: r,
		keys:     len(layout.KeyColumns),
		encoder:  encoder,
	}, nil
}

// Insert writes rows, and returns when they are committed. Each row is a JSON object, whose
// members match columns as those of a JSON record do; a missing column is NULL. Rows with the same
// key keep their order, and rows that are passed together share commits. The first n rows are
// written. If n < len(rows), err is about rows[n]; if that row itself is invalid, no later row is written.
func (in *Inserter) Insert(ctx context.Context, rows [][]byte) (n int, _ error) {
	err := in.caller.engine.guard("", func() error {
		records, invalid := in.encode(rows)
		if len(records) == 0 {
			return invalid
		}
		err := in.write(ctx, records)
		switch {
		case err == nil:
			n = len(records)
			return invalid
		case kindOf(err) != Invalid || len(records) == 1:
			return err
		}
		// The topic refuses some record, so none was written.
		for ; n < len(records); n++ {
			if err := in.write(ctx, records[n:n+1]); err != nil {
				return err
			}
		}
		return invalid
	})
	return n, err
}

// encode returns the records of the rows before the first invalid one.
func (in *Inserter) encode(rows [][]byte) (records []record.Record, _ error) {
	var arena types.Arena
	rowType, now, values := types.StructOf(in.Columns...), in.caller.engine.now(), make([]types.Value, len(in.Columns))
	for _, text := range rows {
		arena.Reset()
		row, err := format.ParseJSON(&arena, rowType, text)
		if err == nil && row.Null {
			err = errors.New("it must be a JSON object")
		}
		if err != nil {
			return records, fmt.Errorf("reading the row: %w", err)
		}
		for i := range values {
			values[i], row.Bytes = types.ReadValue(row.Bytes)
			if values[i].Null && i < in.keys && in.relation.Table {
				return records, fmt.Errorf("%s is the table's primary key, so it cannot be NULL", syntax.FormatName(in.Columns[i].Name))
			}
		}
		r, err := in.encoder.Encode(values[:in.keys], values[in.keys:], now)
		if err != nil {
			return records, err
		}
		records = append(records, r)
	}
	return records, nil
}

// write checks the right and the target again, because an Inserter may be used for long.
func (in *Inserter) write(ctx context.Context, records []record.Record) error {
	c, r := &in.caller, in.relation
	if err := c.authorize(access.Produce, r.Topic); err != nil {
		return err
	}
	known := c.engine.definitions(c.tenant)
	if now := known.relation(r.Name); now == nil || now.declared == nil || now.declared.Topic != r.Topic {
		return fmt.Errorf("the %s %s was dropped", r.Kind(), syntax.FormatName(r.Name))
	}
	t, err := c.topic(r.Topic)
	if err != nil {
		return err
	}
	if owner := known.placingTable(t); owner != nil && r.Table {
		if err := exec.PlaceKeys(owner.Placement, new(r.Layout()), blockingSchemas{c.registry()}, records); err != nil {
			return fmt.Errorf("writing to the topic of the table %s, which a query fills: %w", syntax.FormatName(owner.Name), err)
		}
	}
	return c.engine.opts.Write(ctx, c.engine.broker, t, records)
}
