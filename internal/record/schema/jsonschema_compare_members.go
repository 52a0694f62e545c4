package schema

import (
	"maps"
	"slices"
	"strconv"
)

const lenientHint = `, or set "compatibilityPolicy" to LENIENT`

// inPlace returns the subschemas that may apply to the same value as s. The properties and
// items that they evaluate are exempt from "unevaluatedProperties" and "unevaluatedItems" of s.
func (c *jsonComparison) inPlace(s *jsonSchema) (list []*jsonSchema) {
	seen := map[*jsonSchema]bool{nil: true}
	for pending := []*jsonSchema{s}; len(pending) > 0 && c.steps.spend(1); pending = pending[1:] {
		next := pending[0]
		if seen[next] {
			continue
		}
		seen[next] = true
		if next != s {
			list = append(list, next)
		}
		pending = append(pending, next.ref, next.dynamicRef, next.condition, next.then, next.alternative)
		pending = append(pending, slices.Concat(next.allOf, next.anyOf, next.oneOf)...)
		for _, name := range slices.Sorted(maps.Keys(next.dependentSchemas)) {
			pending = append(pending, next.dependentSchemas[name])
		}
	}
	return list
}

// listers returns the schemas whose "properties" and "patternProperties" are exempt from
// otherProperties(s).
func (c *jsonComparison) listers(s *jsonSchema) []*jsonSchema {
	if s.unevaluatedProperties == nil || s.additionalProperties != nil {
		return []*jsonSchema{s}
	}
	return append(c.inPlace(s), s)
}

// itemAt returns the schema for the item with index i, or nil.
func (c *jsonComparison) itemAt(s *jsonSchema, i int) *jsonSchema {
	if i < len(s.prefixItems) {
		return s.prefixItems[i]
	}
	evaluates := func(s *jsonSchema) bool {
		return i < len(s.prefixItems) || s.items != nil || s.contains != nil || s.unevaluatedItems != nil
	}
	if s.items != nil || s.unevaluatedItems == nil || s.contains != nil || slices.ContainsFunc(c.inPlace(s), evaluates) {
		return s.items
	}
	return s.unevaluatedItems
}

func (c *jsonComparison) arrays(r *jsonSchema, writer conjunction) {
	c.span("Items", r, writer, func(s *jsonSchema) span { return s.itemCount })
	c.limit("uniqueItems", writer, func(w *jsonSchema) bool { return w.uniqueItems || !r.uniqueItems })
	if r.contains != nil {
		c.limit("contains", writer, func(w *jsonSchema) bool {
			return w.contains != nil && w.containsCount.least >= r.containsCount.least && w.containsCount.most <= r.containsCount.most &&
				c.covers(r.contains, w.contains) && (r.node.members["maxContains"] == nil || c.covers(w.contains, r.contains))
		})
	}
	c.conditionalItems(r, writer)
	// The index after the longest tuple stands for all further items.
	rest := 0
	for _, s := range append([]*jsonSchema{r}, writer.parts...) {
		rest = max(rest, len(s.prefixItems))
		if s.unevaluatedItems != nil {
			for _, nested := range c.inPlace(s) {
				rest = max(rest, len(nested.prefixItems))
			}
		}
	}
	for i := 0; i <= rest && c.steps.spend(len(writer.parts)); i++ {
		if slices.ContainsFunc(writer.parts, func(w *jsonSchema) bool { return w.itemCount.most <= i }) {
			return
		}
		segment := "items"
		if i < rest {
			segment += "/" + strconv.Itoa(i)
		}
		if item := c.itemAt(r, i); item != nil {
			c.anyPart(writer.parts, func(w *jsonSchema) { c.schemas(segment, item, c.itemAt(w, i)) })
		}
	}
}

// propertySchemas returns all schemas of s that apply to a property.
func (c *jsonComparison) propertySchemas(s *jsonSchema, name string) []*jsonSchema {
	list := s.schemasFor(name, &c.steps)
	evaluates := func(s *jsonSchema) bool { return s.unevaluatedProperties != nil || s.schemasFor(name, &c.steps) != nil }
	if list == nil && s.unevaluatedProperties != nil && !slices.ContainsFunc(c.inPlace(s), evaluates) {
		list = append(list, s.unevaluatedProperties)
	}
	return list
}

// otherProperties returns the schema for properties that s neither names nor matches, or nil.
func (c *jsonComparison) otherProperties(s *jsonSchema) *jsonSchema {
	evaluates := func(s *jsonSchema) bool { return s.additionalProperties != nil || s.unevaluatedProperties != nil }
	if s.additionalProperties != nil || s.unevaluatedProperties == nil || slices.ContainsFunc(c.inPlace(s), evaluates) {
		return s.additionalProperties
	}
	return s.unevaluatedProperties
}

func (c *jsonComparison) objects(r *jsonSchema, writer conjunction) {
	c.span("Properties", r, writer, func(s *jsonSchema) span { return s.propertyCount })
	c.requirements(r, writer)
	c.conditionalProperties(r, writer)
	if r.propertyNames != nil && !c.implied(r.propertyNames, conjunction{parts: []*jsonSchema{c.anything}, types: typeString}) {
		c.anyPart(writer.parts, func(w *jsonSchema) { c.schemas("propertyNames", r.propertyNames, w.propertyNames) })
	}
	if r.properties == nil && r.patternProperties == nil && c.otherProperties(r) == nil {
		return
	}
	names := slices.Collect(maps.Keys(r.properties))
	c.steps.spend(len(names))
	for _, part := range writer.parts {
		for _, w := range c.listers(part) {
			if c.steps.spend(1 + len(w.properties)) {
				names = slices.AppendSeq(names, maps.Keys(w.properties))
			}
		}
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		c.at("properties/"+name, func() { c.property(name, r, writer) })
	}
	c.unnamedProperties(r, writer)
}

func (c *jsonComparison) property(name string, r *jsonSchema, writer conjunction) {
	var written []*jsonSchema
	declared := false
	for _, w := range writer.parts {
		written = append(written, c.propertySchemas(w, name)...)
		declared = declared || w.properties[name] != nil
	}
	c.steps.spend(len(writer.parts))
	added, removed := !declared, r.properties[name] == nil
	if c.policy == Lenient && (added || removed && !c.requires(writer, name)) {
		return // c.requirements reports an added property that is required
	}
	for _, read := range c.propertySchemas(r, name) {
		switch {
		case removed && read.types == 0:
			if !slices.ContainsFunc(written, func(w *jsonSchema) bool { return c.covers(read, w) }) {
				c.report("keep the property"+lenientHint, "the writer has the property, and the reader's closed object does not allow it")
			}
		case added && !slices.ContainsFunc(written, func(w *jsonSchema) bool { return !c.covers(w, nil) }):
			if !c.covers(read, nil) {
				c.report(`close objects with "additionalProperties": false from their first version on`+lenientHint,
					"the reader adds the property, but the writer's object is open, so its data may have any value there")
			}
		case len(written) == 0:
			c.schemas("", read, nil)
		default:
			c.anyPart(written, func(w *jsonSchema) { c.schemas("", read, w) })
		}
	}
}

// unnamedProperties compares the properties that neither schema lists. Patterns are compared by
// their text, and different patterns are assumed to overlap.
func (c *jsonComparison) unnamedProperties(r *jsonSchema, writer conjunction) {
	find := func(s *jsonSchema, text string) *jsonSchema {
		c.steps.spend(len(s.patternProperties) / 4)
		if i := slices.IndexFunc(s.patternProperties, func(p patternProperty) bool { return p.text == text }); i >= 0 {
			return s.patternProperties[i].schema
		}
		return nil
	}
	readers := c.listers(r)
	// The function against compares one schema of the reader with the writer's schema for
	// unlisted properties, and with the writer's "patternProperties" that the reader lacks.
	against := func(segment string, read, w *jsonSchema) {
		if others := c.otherProperties(w); !c.covers(others, nil) {
			c.schemas(segment, read, others)
		} else if c.policy != Lenient && !c.covers(read, nil) {
			c.reportAt(segment, "leave the reader's object open"+lenientHint,
				"the writer's object is open, and the reader restricts properties that it does not list")
		}
		for _, lister := range c.listers(w) {
			for _, p := range lister.patternProperties {
				if c.steps.spend(len(readers)) && !slices.ContainsFunc(readers, func(r *jsonSchema) bool { return find(r, p.text) != nil }) {
					c.schemas("patternProperties/"+p.text, read, p.schema)
				}
			}
		}
	}
	for _, p := range r.patternProperties {
		c.anyPart(writer.parts, func(w *jsonSchema) {
			if same := find(w, p.text); same != nil {
				c.schemas("patternProperties/"+p.text, p.schema, same)
			} else {
				against("patternProperties/"+p.text, p.schema, w)
			}
		})
	}
	if others := c.otherProperties(r); others != nil {
		c.anyPart(writer.parts, func(w *jsonSchema) { against("additionalProperties", others, w) })
	}
}

func (c *jsonComparison) requires(writer conjunction, name string) bool {
	return slices.ContainsFunc(writer.parts, func(w *jsonSchema) bool { return c.lists(w.required, name) })
}

func (c *jsonComparison) lists(names []string, name string) bool {
	return c.steps.spend(1+len(names)/64) && slices.Contains(names, name)
}

func (c *jsonComparison) requirements(r *jsonSchema, writer conjunction) {
	hasDefault := func(s *jsonSchema) bool { return c.exact != c && s.node.members["default"] != nil }
	for _, name := range r.required {
		c.at("required", func() {
			if !c.requires(writer, name) && !slices.ContainsFunc(c.flatten(r.properties[name]).parts, hasDefault) {
				c.report(`make the property optional, or give it a "default"`, "the reader requires %q, which the writer may omit", name)
			}
		})
	}
	if !c.steps.spend(len(r.dependentRequired) + len(r.dependentSchemas)) {
		return
	}
	for _, trigger := range slices.Sorted(maps.Keys(r.dependentRequired)) {
		for _, name := range r.dependentRequired[trigger] {
			c.at("dependencies/"+trigger, func() {
				if !c.requires(writer, name) &&
					!slices.ContainsFunc(writer.parts, func(w *jsonSchema) bool { return c.lists(w.dependentRequired[trigger], name) }) {
					c.report("remove the dependency from the reader", "the reader requires %q together with %q, and the writer does not", name, trigger)
				}
			})
		}
	}
	writer.types = typeObject
	for _, trigger := range slices.Sorted(maps.Keys(r.dependentSchemas)) {
		if read := r.dependentSchemas[trigger]; !c.implied(read, writer) {
			c.anyPart(writer.parts, func(w *jsonSchema) {
				c.schemas("dependencies/"+trigger, read, w.dependentSchemas[trigger])
			})
		}
	}
}
