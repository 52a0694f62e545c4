package schema

import (
	"maps"
	"slices"
)

// exactly returns a comparison that grants no exception for properties with a default. It is
// for proofs, in which such an exception could hide a difference.
func (c *jsonComparison) exactly() *jsonComparison {
	if c.exact == nil {
		c.exact = newJSONComparison(c.comparison)
		c.exact.exact = c.exact
	}
	return c.exact
}

// exclusive requires that no value of the writer matches two branches of a reader's "oneOf".
func (c *jsonComparison) exclusive(branches []*jsonSchema, writer conjunction) {
	if slices.ContainsFunc(writer.parts, func(w *jsonSchema) bool { return w.enum != nil }) {
		return // c.keywords has validated each of the writer's values
	}
	writer.unions = nil
	within := c.counterparts(branches, writer)
	for i, a := range branches {
		if within[i] {
			continue
		}
		first := c.both(writer, a)
		if c.impossible(first, 0) {
			continue
		}
		for j, b := range branches {
			if c.steps >= 0 && (j > i || within[j]) && !c.impossible(c.both(first, b), 0) {
				c.reportAt("oneOf", `give each branch its own type or a required property with its own "const", or use "anyOf"`,
					`it cannot be shown that no value of the writer matches both branch %d and branch %d of the reader's "oneOf"`, min(i, j), max(i, j))
				return
			}
		}
	}
}

// counterparts marks branches that each lie within a different branch of one "oneOf" of the
// writer. No value of the writer matches two of the marked branches.
func (c *jsonComparison) counterparts(branches []*jsonSchema, writer conjunction) []bool {
	best, most := make([]bool, len(branches)), 0
	for _, w := range writer.parts {
		if w.oneOf == nil {
			continue
		}
		within, taken, found, next := make([]bool, len(branches)), make([]bool, len(w.oneOf)), 0, 0
		for i, branch := range branches {
			for n := 0; n < len(w.oneOf) && !within[i] && c.steps.spend(1); n++ {
				if !taken[next] && c.exactly().covers(w.oneOf[next], branch) {
					within[i], taken[next] = true, true
					found++
				}
				next = (next + 1) % len(w.oneOf) // branches mostly keep their order
			}
		}
		if found > most {
			best, most = within, found
		}
	}
	return best
}

// both returns the conjunction of base and s, with the unions of both.
func (c *jsonComparison) both(base conjunction, s *jsonSchema) conjunction {
	result := c.narrow(base, s)
	result.unions = append(result.unions, base.unions...)
	return result
}

// impossible reports whether it can show that no value satisfies all. depth counts the
// properties and branches that the search has entered.
func (c *jsonComparison) impossible(all conjunction, depth int) bool {
	if all.types == 0 {
		return true
	}
	if depth > maxProofDepth || !c.steps.spend(len(all.parts)) {
		return false
	}
	if i := slices.IndexFunc(all.parts, func(s *jsonSchema) bool { return s.enum != nil }); i >= 0 {
		return c.rejectsAll(all, all.parts[i].enum)
	}
	all.types &^= c.contradictedTypes(all.parts)
	if all.types == 0 || all.types == typeObject && c.impossibleProperty(all, depth) {
		return true
	}
	plain := conjunction{parts: all.parts, types: all.types}
	return slices.ContainsFunc(all.parts, func(s *jsonSchema) bool { return s.not != nil && c.exactly().implied(s.not, plain) }) ||
		slices.ContainsFunc(all.unions, func(union []*jsonSchema) bool {
			return !slices.ContainsFunc(union, func(branch *jsonSchema) bool { return !c.impossible(c.narrow(all, branch), depth+1) })
		})
}

// rejectsAll reports whether each of the values certainly violates a part.
func (c *jsonComparison) rejectsAll(all conjunction, values map[string]*jsonNode) bool {
	if !c.steps.spend(len(values)) {
		return false
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		rejects := func(s *jsonSchema) bool {
			v := jsonValidator{steps: &c.steps}
			return v.check(s, values[key], nil) != nil && v.unsupported == nil
		}
		if values[key].jsonType()&all.types != 0 && !slices.ContainsFunc(all.parts, rejects) {
			return false
		}
	}
	return true
}

// contradictedTypes returns the types for which one part's lower bound is above another's upper bound.
func (c *jsonComparison) contradictedTypes(parts []*jsonSchema) (types jsonTypes) {
	if !c.steps.spend(len(parts) * len(parts) / 8) {
		return 0
	}
	for _, a := range parts {
		for _, b := range parts {
			if low, high := a.minimum, b.maximum; low.value != nil && high.value != nil {
				if order := low.value.Cmp(high.value); order > 0 || order == 0 && (low.exclusive || high.exclusive) {
					types |= typeNumber
				}
			}
			if a.length.least > b.length.most {
				types |= typeString
			}
			if a.itemCount.least > b.itemCount.most {
				types |= typeArray
			}
			if a.propertyCount.least > b.propertyCount.most {
				types |= typeObject
			}
		}
	}
	return types
}

// impossibleProperty reports whether a required property can have no value.
func (c *jsonComparison) impossibleProperty(all conjunction, depth int) bool {
	unsupported := func(p patternProperty) bool { return p.compiled == nil }
	for _, part := range all.parts {
		for _, name := range part.required {
			if !c.steps.spend(len(all.parts)) {
				return false
			}
			value := c.flatten(nil)
			for _, s := range all.parts {
				if slices.ContainsFunc(s.patternProperties, unsupported) {
					continue
				}
				for _, property := range c.propertySchemas(s, name) {
					value = c.both(value, property)
				}
			}
			if c.impossible(value, depth+1) {
				return true
			}
		}
	}
	return false
}
