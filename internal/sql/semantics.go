package sql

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
