package schema

import (
	"bytes"
	"maps"
	"slices"
)

// The comparison of properties and items exempts from "unevaluatedProperties" and
// "unevaluatedItems" all that any subschema could evaluate. For a writer that is safe. For a
// reader it is safe only if the subschema always applies; this file checks the other subschemas.

const unevaluatedRemedy = `keep the conditional subschemas as they are, or move what they describe out of the conditions`

// conditionalSubschemas returns the subschemas that apply to the same value as the parts, but
// only under a condition. Two lists are equal only if the conditions have the same structure.
func conditionalSubschemas(parts []*jsonSchema) (list []*jsonSchema, triggers []string) {
	for _, s := range parts {
		if s.anyOf == nil && s.oneOf == nil && s.condition == nil && len(s.dependentSchemas) == 0 {
			continue
		}
		list = slices.Concat(list, s.anyOf, []*jsonSchema{nil}, s.oneOf, []*jsonSchema{nil, s.condition, s.then, s.alternative})
		for _, name := range slices.Sorted(maps.Keys(s.dependentSchemas)) {
			list, triggers = append(list, s.dependentSchemas[name]), append(triggers, name)
		}
	}
	return list, triggers
}

// conditionalEvaluators returns all subschemas that may evaluate the value under a condition.
func (c *jsonComparison) conditionalEvaluators(r *jsonSchema, always []*jsonSchema) []*jsonSchema {
	return slices.DeleteFunc(c.inPlace(r), func(s *jsonSchema) bool {
		return c.steps.spend(len(always)/16) && slices.Contains(always, s)
	})
}

func (c *jsonComparison) sameConditions(reader, writer []*jsonSchema) bool {
	read, readTriggers := conditionalSubschemas(reader)
	written, writtenTriggers := conditionalSubschemas(writer)
	return slices.Equal(readTriggers, writtenTriggers) && slices.EqualFunc(read, written, c.identical)
}

// conditionalProperties checks the properties that the reader evaluates only under a condition.
// The writer must have the same conditions, or satisfy "unevaluatedProperties" for them.
func (c *jsonComparison) conditionalProperties(r *jsonSchema, writer conjunction) {
	if r.unevaluatedProperties == nil || c.covers(r.unevaluatedProperties, nil) {
		return
	}
	evaluatesAll := func(s, owner *jsonSchema) bool {
		return s.additionalProperties != nil || s != owner && s.unevaluatedProperties != nil
	}
	always := c.flatten(r).parts
	if slices.ContainsFunc(always, func(s *jsonSchema) bool { return evaluatesAll(s, r) }) {
		return
	}
	// unsafe reports whether s evaluates a property that may violate r.unevaluatedProperties.
	unsafe := func(s, owner *jsonSchema) bool {
		return evaluatesAll(s, owner) || !c.evaluatesPatterns(always, s) ||
			slices.ContainsFunc(slices.Sorted(maps.Keys(s.properties)), func(name string) bool { return !c.alwaysAccepts(always, name, writer) })
	}
	if !slices.ContainsFunc(c.conditionalEvaluators(r, always), func(s *jsonSchema) bool { return unsafe(s, r) }) {
		return
	}
	for _, w := range writer.parts {
		written := c.flatten(w).parts
		if w.unevaluatedProperties != nil && c.sameConditions(always, written) && c.covers(r.unevaluatedProperties, w.unevaluatedProperties) &&
			!slices.ContainsFunc(written, func(s *jsonSchema) bool { return unsafe(s, w) }) {
			return
		}
	}
	c.reportAt("unevaluatedProperties", unevaluatedRemedy, "it cannot be shown that the reader's conditional subschemas evaluate the writer's properties")
}

// alwaysAccepts reports whether a property is evaluated by one of the reader's parts, or else
// satisfies "unevaluatedProperties" of the first part whenever the writer has it.
func (c *jsonComparison) alwaysAccepts(reader []*jsonSchema, name string, writer conjunction) bool {
	if !c.steps.spend(len(reader)+len(writer.parts)) ||
		slices.ContainsFunc(reader, func(s *jsonSchema) bool { return s.schemasFor(name, &c.steps) != nil }) {
		return true
	}
	return slices.ContainsFunc(writer.parts, func(w *jsonSchema) bool {
		return slices.ContainsFunc(c.propertySchemas(w, name), func(s *jsonSchema) bool { return c.covers(reader[0].unevaluatedProperties, s) })
	})
}

// evaluatesPatterns reports whether the parts have all "patternProperties" of s.
func (c *jsonComparison) evaluatesPatterns(parts []*jsonSchema, s *jsonSchema) bool {
	return !slices.ContainsFunc(s.patternProperties, func(wanted patternProperty) bool {
		return !slices.ContainsFunc(parts, func(part *jsonSchema) bool {
			return c.steps.spend(1+len(part.patternProperties)/4) &&
				slices.ContainsFunc(part.patternProperties, func(p patternProperty) bool { return p.text == wanted.text })
		})
	})
}

// conditionalItems is conditionalProperties for arrays, where "contains" is a condition too.
func (c *jsonComparison) conditionalItems(r *jsonSchema, writer conjunction) {
	if r.unevaluatedItems == nil || c.covers(r.unevaluatedItems, nil) {
		return
	}
	evaluatesAll := func(s, owner *jsonSchema) bool { return s.items != nil || s != owner && s.unevaluatedItems != nil }
	always, prefix := c.flatten(r).parts, 0
	for _, s := range always {
		prefix = max(prefix, len(s.prefixItems))
		if evaluatesAll(s, r) {
			return
		}
	}
	beyondPrefix := func(s, owner *jsonSchema) bool { return evaluatesAll(s, owner) || len(s.prefixItems) > prefix }
	contained := containedSchemas(always)
	if contained == nil &&
		!slices.ContainsFunc(c.conditionalEvaluators(r, always), func(s *jsonSchema) bool { return s.contains != nil || beyondPrefix(s, r) }) {
		return
	}
	for _, w := range writer.parts {
		if w.itemCount.most <= prefix || w.items != nil && len(w.prefixItems) <= prefix && c.covers(r.unevaluatedItems, w.items) {
			return
		}
		written := c.flatten(w).parts
		if w.unevaluatedItems != nil && c.sameConditions(always, written) &&
			slices.EqualFunc(contained, containedSchemas(written), c.identical) &&
			c.covers(r.unevaluatedItems, w.unevaluatedItems) &&
			!slices.ContainsFunc(written, func(s *jsonSchema) bool { return beyondPrefix(s, w) }) {
			return
		}
	}
	c.reportAt("unevaluatedItems", unevaluatedRemedy, "it cannot be shown that the reader's conditional subschemas evaluate the writer's items")
}

func containedSchemas(parts []*jsonSchema) (list []*jsonSchema) {
	for _, s := range parts {
		if s.contains != nil {
			list = append(list, s.contains)
		}
	}
	return list
}

// identical reports whether two schemas have the same text, and so has all that they reference.
func (c *jsonComparison) identical(a, b *jsonSchema) bool {
	type pending struct {
		pair jsonPair
		// nested is set if the texts of the enclosing schemas were found equal.
		nested bool
	}
	seen := map[jsonPair]bool{{}: true}
	for list := []pending{{pair: jsonPair{a, b}}}; len(list) > 0; list = list[1:] {
		pair := list[0].pair
		if seen[pair] {
			continue
		}
		seen[pair] = true
		a, b = pair[0], pair[1]
		if a == nil || b == nil || a.resource.draft != b.resource.draft || !list[0].nested && !c.sameText(a, b) {
			return false
		}
		ours, theirs := a.subschemas(), b.subschemas()
		ourTargets, theirTargets := a.targets(), b.targets()
		if len(ours) != len(theirs) || len(ourTargets) != len(theirTargets) || !c.steps.spend(len(ours)/4+len(ourTargets)) {
			return false
		}
		for i := range ours {
			if ours[i] != nil || theirs[i] != nil {
				list = append(list, pending{jsonPair{ours[i], theirs[i]}, true})
			}
		}
		for i := range ourTargets {
			list = append(list, pending{pair: jsonPair{ourTargets[i], theirTargets[i]}})
		}
	}
	return true
}

func (c *jsonComparison) sameText(a, b *jsonSchema) bool {
	ours, theirs := a.node.appendCanonical(nil), b.node.appendCanonical(nil)
	return c.steps.spend((len(ours)+len(theirs))/32) && bytes.Equal(ours, theirs)
}

// subschemas lists the schemas that are nested in s, in a fixed order. Absent ones are nil.
func (s *jsonSchema) subschemas() []*jsonSchema {
	list := slices.Concat(s.prefixItems, s.allOf, s.anyOf, s.oneOf,
		sortedByName(s.properties), sortedByName(s.dependentSchemas), []*jsonSchema{
			s.items, s.unevaluatedItems, s.contains, s.additionalProperties, s.unevaluatedProperties, s.propertyNames,
			s.not, s.condition, s.then, s.alternative,
		})
	for _, p := range s.patternProperties {
		list = append(list, p.schema)
	}
	return list
}

// targets lists the schemas that s references, and those to which its resource can direct a
// dynamic reference. Absent ones are nil.
func (s *jsonSchema) targets() []*jsonSchema {
	return append(sortedByName(s.resource.dynamicAnchors), s.ref, s.dynamicRef)
}

func sortedByName(schemas map[string]*jsonSchema) (list []*jsonSchema) {
	for _, name := range slices.Sorted(maps.Keys(schemas)) {
		list = append(list, schemas[name])
	}
	return list
}
