package sql

import "github.com/polylog-mq/polylog/internal/state/member"

// CheckPostgres implements plan.LevelCatalog.
func (c *catalog) CheckPostgres() error {
	if c.engine.broker.Has(member.PostgresSemantics) {
		return nil
	}
	return errorf(Invalid, nil, "the semantics postgres need feature level %d: finish the upgrade, see 'polylog cluster finish-upgrade --help'",
		member.PostgresSemantics.Level())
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
