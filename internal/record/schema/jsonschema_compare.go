package schema

import (
	"maps"
	"math"
	"math/big"
	"slices"
)

// jsonComparison checks that a reader accepts every value that a writer allows. When in doubt
// it reports a difference. The one exception is that a property with a default may become
// required.
type jsonComparison struct {
	*comparison
	// c.assumed holds the (reader, writer) pairs whose comparison has started; they are assumed
	// compatible, which ends recursion. c.entered lists them in order, so that a failed trial
	// can undo its assumptions.
	assumed map[jsonPair]bool
	entered []jsonPair
	// failed holds the pairs that are known to differ.
	failed map[jsonPair]bool
	// anything stands for an absent schema.
	anything *jsonSchema
	// exact is the result of c.exactly. In that comparison it points to the comparison itself.
	exact *jsonComparison
}

func newJSONComparison(c *comparison) *jsonComparison {
	return &jsonComparison{comparison: c, assumed: map[jsonPair]bool{}, failed: map[jsonPair]bool{}, anything: newJSONSchema(&jsonNode{}, nil)}
}

type jsonPair [2]*jsonSchema

// conjunction is a schema with its references and "allOf" flattened. A value must satisfy the
// own keywords of all parts, and one branch of each union.
type conjunction struct {
	parts  []*jsonSchema
	unions [][]*jsonSchema
	types  jsonTypes
}

func (r *jsonRoot) compare(c *comparison, writer codec) {
	switch j, w := newJSONComparison(c), writer.(*jsonRoot); {
	case !r.dynamic && !w.dynamic:
		j.schemas("", r.schema, w.schema)
	case !j.identical(r.schema, w.schema):
		c.report(`use "$ref", or declare the dynamic anchor in the outermost schema`,
			"compatibility cannot be shown, because the target of a dynamic reference depends on the path to it")
	}
}

// holds is like c.try, but if the trial fails it also removes the pairs that the trial added to
// c.assumed.
func (c *jsonComparison) holds(compare func()) bool {
	mark := len(c.entered)
	if c.try(compare) {
		return true
	}
	for _, pair := range c.entered[mark:] {
		delete(c.assumed, pair)
	}
	c.entered = c.entered[:mark]
	return false
}

// schemas compares two schemas, either of which may be nil, one level below the current path.
func (c *jsonComparison) schemas(segment string, reader, writer *jsonSchema) {
	c.at(segment, func() {
		pair := jsonPair{reader, writer}
		if c.failed[pair] && c.trials > 0 {
			c.failures++
			return
		}
		if reader == nil || c.assumed[pair] {
			return
		}
		c.assumed[pair], c.entered = true, append(c.entered, pair)
		before := c.failures
		c.accepts(reader, c.flatten(writer))
		c.failed[pair] = c.failures > before
	})
}

func (c *jsonComparison) covers(reader, writer *jsonSchema) bool {
	return c.holds(func() { c.schemas("", reader, writer) })
}

func (c *jsonComparison) flatten(s *jsonSchema) conjunction {
	if s == nil {
		s = c.anything
	}
	return c.narrow(conjunction{types: typeAny}, s)
}

// narrow returns the parts of base together with s. The result has only the unions of s.
func (c *jsonComparison) narrow(base conjunction, s *jsonSchema) conjunction {
	result := conjunction{parts: slices.Clip(base.parts), types: base.types}
	for pending := []*jsonSchema{s}; len(pending) > 0 && c.steps.spend(1+len(result.parts)/16); pending = pending[1:] {
		part := pending[0]
		if part == nil || slices.Contains(result.parts, part) {
			continue
		}
		result.parts, result.types = append(result.parts, part), result.types&part.types
		for _, union := range [][]*jsonSchema{part.anyOf, part.oneOf} {
			if union != nil {
				result.unions = append(result.unions, union)
			}
		}
		pending = append(append(pending, part.ref, part.dynamicRef), part.allOf...)
	}
	return result
}

func (c *jsonComparison) accepts(reader *jsonSchema, writer conjunction) {
	flat := c.flatten(reader)
	for _, part := range flat.parts {
		c.eachCase(writer, func(w conjunction) { c.keywords(part, w) })
	}
	for _, union := range flat.unions {
		next := 0
		c.eachCase(writer, func(w conjunction) { c.union(union, w, &next) })
	}
	for _, part := range flat.parts {
		if before := c.failures; len(part.oneOf) > 1 {
			c.eachCase(writer, func(w conjunction) {
				if c.failures == before { // report one overlap, not one per branch of the writer
					c.exclusive(part.oneOf, w)
				}
			})
		}
	}
}

// eachCase requires that check passes for the writer's parts alone, or else for each branch of
// one of the writer's unions.
func (c *jsonComparison) eachCase(writer conjunction, check func(conjunction)) {
	split := func(union []*jsonSchema) {
		for _, branch := range union {
			c.at("", func() { c.eachCase(c.narrow(writer, branch), check) })
		}
	}
	switch {
	case writer.types == 0 || c.steps < 0:
	case len(writer.unions) == 0:
		c.at("", func() { check(writer) })
	case c.holds(func() { check(writer) }):
	case slices.ContainsFunc(writer.unions[1:], func(union []*jsonSchema) bool { return c.holds(func() { split(union) }) }):
	default:
		split(writer.unions[0])
	}
}

// union requires a branch of the reader for each type that the writer allows. The search starts
// at *next, after the previous match, because branches mostly keep their order.
func (c *jsonComparison) union(branches []*jsonSchema, writer conjunction, next *int) {
	matched := func(w conjunction) bool {
		for range branches {
			branch := branches[*next]
			*next = (*next + 1) % len(branches)
			if c.holds(func() { c.accepts(branch, w) }) {
				return true
			}
		}
		return false
	}
	writer.unions = nil
	if c.values(branches, writer) || matched(writer) {
		return
	}
	for _, types := range []jsonTypes{typeNull, typeBoolean, typeNumber, typeString, typeArray, typeObject} {
		w := conjunction{parts: writer.parts, types: writer.types & types}
		if w.types == 0 || w.types != writer.types && matched(w) {
			continue
		}
		candidates := slices.DeleteFunc(slices.Clone(branches), func(b *jsonSchema) bool { return c.flatten(b).types&w.types == 0 })
		if len(candidates) == 1 {
			c.at("", func() { c.accepts(candidates[0], w) }) // compare again, to report the exact difference
		} else {
			c.report("keep a branch for it in the reader", `no branch of the reader's "anyOf" or "oneOf" accepts the writer's %s`, w.types)
		}
	}
}

// values reports whether the writer lists its values. If it does, one of the readers must accept
// each value.
func (c *jsonComparison) values(readers []*jsonSchema, writer conjunction) bool {
	i := slices.IndexFunc(writer.parts, func(w *jsonSchema) bool { return w.enum != nil })
	if i < 0 {
		return false
	}
	v := jsonValidator{steps: &c.steps}
	enum := writer.parts[i].enum
	if !c.steps.spend(len(enum)) {
		return true
	}
	for _, key := range slices.Sorted(maps.Keys(enum)) {
		value := enum[key]
		rejects := func(s *jsonSchema) bool { return v.check(s, value, nil) != nil }
		v.unsupported = nil
		if value.jsonType()&writer.types == 0 || slices.ContainsFunc(writer.parts, rejects) {
			continue
		}
		// A pattern that cannot be checked is satisfied only if the writer has it too.
		written := v.unsupported
		accepts := func(r *jsonSchema) bool {
			v.unsupported = nil
			return !rejects(r) && (v.unsupported == nil || written != nil && written.text == v.unsupported.text)
		}
		if c.steps >= 0 && !slices.ContainsFunc(readers, accepts) {
			c.reportAt("enum", "keep the value in the reader", "the reader does not accept the writer's value %.100s", value.appendTo(nil, false))
		}
	}
	return true
}

// anyPart requires that check passes for one of the writer's parts. If none passes, it reports
// the differences from the part with the most keywords.
func (c *jsonComparison) anyPart(parts []*jsonSchema, check func(w *jsonSchema)) {
	if c.steps < 0 || len(parts) > 1 && slices.ContainsFunc(parts, func(w *jsonSchema) bool { return c.holds(func() { check(w) }) }) {
		return
	}
	weight := func(w *jsonSchema) int {
		if w.ref != nil {
			return 0
		}
		return len(w.node.keys)
	}
	c.at("", func() { check(slices.MaxFunc(parts, func(a, b *jsonSchema) int { return weight(a) - weight(b) })) })
}

// limit reports a keyword of the reader unless a part of the writer implies it.
func (c *jsonComparison) limit(keyword string, writer conjunction, implies func(w *jsonSchema) bool) {
	if c.steps.spend(len(writer.parts)/4) && !slices.ContainsFunc(writer.parts, implies) {
		c.reportAt(keyword, "relax or remove it in the reader", "the reader's %q excludes values that the writer allows", keyword)
	}
}

func (c *jsonComparison) span(noun string, r *jsonSchema, writer conjunction, of func(*jsonSchema) span) {
	if of(r).least > 0 {
		c.limit("min"+noun, writer, func(w *jsonSchema) bool { return of(w).least >= of(r).least })
	}
	if of(r).most < math.MaxInt {
		c.limit("max"+noun, writer, func(w *jsonSchema) bool { return of(w).most <= of(r).most })
	}
}

// keywords compares the own keywords of one part of the reader.
func (c *jsonComparison) keywords(r *jsonSchema, writer conjunction) {
	if c.values([]*jsonSchema{r}, writer) {
		return
	}
	if r.types == 0 {
		c.report("allow it in the reader", "the reader allows no value here, and the writer does")
	} else if missing := writer.types &^ r.types; missing != 0 {
		c.reportAt("type", "keep the writer's types in the reader", "the writer allows %s, and the reader only %s", missing, r.types)
	}
	writer.types &= r.types
	if writer.types == 0 {
		return
	}
	if r.enum != nil && !listsAll(r.enum, writer.types) {
		c.reportAt("enum", `remove "enum" or "const" from the reader`, "the reader allows only listed values, and the writer any")
	}
	if writer.types&typeNumber != 0 {
		c.numbers(r, writer)
	}
	if writer.types&typeString != 0 {
		c.span("Length", r, writer, func(s *jsonSchema) span { return s.length })
		c.limit("pattern", writer, func(w *jsonSchema) bool {
			return r.pattern == nil || w.pattern != nil && w.pattern.text == r.pattern.text
		})
	}
	if writer.types&typeArray != 0 {
		c.arrays(r, writer)
	}
	if writer.types&typeObject != 0 {
		c.objects(r, writer)
	}
	c.conditions(r, writer)
}

// listsAll reports whether an enum has all values of the given types.
func listsAll(enum map[string]*jsonNode, types jsonTypes) bool {
	if enum["null"] != nil {
		types &^= typeNull
	}
	return types == 0 || types == typeBoolean && enum["true"] != nil && enum["false"] != nil
}

func (c *jsonComparison) numbers(r *jsonSchema, writer conjunction) {
	c.limit("minimum", writer, func(w *jsonSchema) bool { return r.minimum.admits(w.minimum, below) })
	c.limit("maximum", writer, func(w *jsonSchema) bool { return r.maximum.admits(w.maximum, above) })
	if r.multipleOf != nil && (writer.types&typeFraction != 0 || !isMultiple(big.NewRat(1, 1), r.multipleOf)) {
		c.limit("multipleOf", writer, func(w *jsonSchema) bool { return w.multipleOf != nil && isMultiple(w.multipleOf, r.multipleOf) })
	}
}

// implied reports whether the writer satisfies a schema of the reader, which may be nil.
func (c *jsonComparison) implied(reader *jsonSchema, writer conjunction) bool {
	return c.holds(func() { c.accepts(reader, writer) })
}

func (c *jsonComparison) conditions(r *jsonSchema, writer conjunction) {
	if r.not != nil && c.flatten(r.not).types&writer.types != 0 {
		c.limit("not", writer, func(w *jsonSchema) bool { return w.not != nil && c.covers(w.not, r.not) })
	}
	if r.condition == nil || c.implied(r.then, writer) && c.implied(r.alternative, writer) {
		return
	}
	same := slices.DeleteFunc(slices.Clone(writer.parts), func(w *jsonSchema) bool {
		return w.condition == nil || !c.covers(r.condition, w.condition) || !c.covers(w.condition, r.condition)
	})
	if len(same) == 0 {
		c.reportAt("if", "keep the condition as it is, or remove it from the reader", "the writer lacks the reader's condition")
		return
	}
	c.anyPart(same, func(w *jsonSchema) {
		c.schemas("then", r.then, w.then)
		c.schemas("else", r.alternative, w.alternative)
	})
}
