package definitions

import (
	"cmp"
	"context"
	"errors"
	"maps"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/draft"
)

// errChanges is the plan's remark on an object that the import would change.
var errChanges = errors.New("it differs, and the import would change it")

// errNotCompared is a dry run's result for a well-formed definition that only an import can judge.
var errNotCompared = errors.New("not compared")

// Plan returns what Apply would do with a file, and changes nothing. It runs the import itself against a
// validate-only ops.Definer, so it refuses the same entries, with the exceptions that Definer.ValidateOnly names. SQL
// statements depend on the earlier ones, so they are only parsed. It ignores opts.Progress.
func Plan(ctx context.Context, o *ops.Operator, f File, opts Options) (*apitypes.Comparison, error) {
	im, err := newImport(ctx, o, opts)
	if err != nil {
		return nil, err
	}
	if im.to, err = im.to.ValidateOnly(ctx); err != nil {
		return nil, err
	}
	c := &apitypes.Comparison{NotCompared: map[string]int64{}}
	im.plan = c
	im.run(ctx, maps.Clone(f))
	if err := cmp.Or(im.fatal, ctx.Err()); err != nil {
		return nil, err
	}
	c.Different, c.More, c.Failed = im.report.LeftOut, c.More+im.report.More, im.report.Failed
	return c, nil
}

// addToPlan adds a definition that would be imported, and has the given effect, to the plan.
func (im *importing) addToPlan(what string, effect draft.Effect) {
	switch c := im.plan; {
	case effect == draft.Changed:
		im.note(what, importWarning{errChanges})
	case effect == draft.Unchanged:
		c.Same++
	case len(c.Missing) < maxLeftOut:
		c.Missing = append(c.Missing, what)
	default:
		c.More++
	}
}
