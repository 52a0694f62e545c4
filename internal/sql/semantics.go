package sql

import (
	"context"
	"errors"
	"maps"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// errNeedsLegacy ends an attempt whose plan some nodes of the cluster could not run.
var errNeedsLegacy = errors.New("the query needs feature level 3")

// planChange plans the statement of a change, with legacy semantics if an earlier attempt has asked for them.
func (c *change) planChange(ctx context.Context) (err error) {
	if own := c.Properties; c.legacy {
		defer func() { c.Properties = own }()
		c.Properties = map[string]string{}
		maps.Copy(c.Properties, own)
		c.Properties[plan.SemanticsProperty] = plan.LegacySemantics
	}
	c.planned, c.known, err = c.plan(ctx, c.statement)
	return err
}

// requireLevel waits for the feature level that the planned change needs. The error may be errNeedsLegacy.
func (c *change) requireLevel() error {
	require := func(level uint32) error {
		return broker.Await(func(done func(error)) { c.engine.broker.RequireLevel(level, done) })
	}
	if p := c.planned.Plan; p == nil || p.Legacy() {
		return require(member.Level2)
	}
	err := require(member.Level3)
	if errors.Is(err, broker.ErrUpgradeUnfinished) && !c.legacy {
		return errNeedsLegacy
	}
	return err
}

// caveats returns the plan.Plan.Caveats of the queries that write to a stream or table.
func (c *caller) caveats(d *definitions, r *Relation) (warnings []string) {
	schemas := &catalog{caller: c, definitions: d, blockingSchemas: blockingSchemas{c.registry()}}
	for _, q := range r.Writers {
		if q.Plan == nil {
			continue
		}
		for _, caveat := range q.Plan.Caveats(schemas) {
			warnings = append(warnings, q.ID+": "+caveat)
		}
	}
	return warnings
}
