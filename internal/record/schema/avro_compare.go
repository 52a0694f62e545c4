package schema

// avroComparison applies the schema resolution rules of the Avro specification.
type avroComparison struct {
	*comparison
	// seen holds the pairs of named types that were entered, so that recursion ends and a type
	// that is used twice is reported once.
	seen map[[2]*avroType]bool
}

func (t *avroType) compare(c *comparison, writer codec) {
	avroComparison{c, map[[2]*avroType]bool{}}.types(t, writer.(*avroType))
}

func (c avroComparison) types(reader, writer *avroType) {
	switch {
	case writer.kind == avroUnion:
		for _, branch := range writer.branches {
			c.at("", func() { c.types(reader, branch) })
		}
	case reader.kind == avroUnion:
		if branch := c.branchFor(reader, writer); branch != nil {
			c.types(branch, writer)
		} else {
			c.report("keep the type in the reader's union", "the writer may write %s, which the reader's union lacks", writer)
		}
	case reader.kind != writer.kind:
		if !writer.promotesTo(reader) {
			c.report("keep the type, or give the reader a union of both", "the reader's %s cannot read the writer's %s", reader, writer)
		}
	case reader.element != nil:
		c.at(reader.elementKey(), func() { c.types(reader.element, writer.element) })
	case reader.name != "":
		if pair := [2]*avroType{reader, writer}; !c.seen[pair] {
			c.seen[pair] = true
			_, short := splitName(reader.name)
			c.at(short, func() { c.named(reader, writer) })
		}
	default:
		c.decimals(reader, writer)
	}
}

// branchFor returns the branch of a union that reads the writer's type, or nil. The same type
// is preferred to one that needs an alias or a promotion.
func (c avroComparison) branchFor(union, writer *avroType) *avroType {
	if i, found := union.positions[writer.String()]; found {
		return union.branches[i]
	}
	for _, branch := range union.branches {
		if !c.steps.spend(1) {
			break
		}
		if writer.promotesTo(branch) || branch.kind == writer.kind && branch.answersTo(writer.name) {
			return branch
		}
	}
	return nil
}

func (t *avroType) promotesTo(reader *avroType) bool {
	return t.kind >= avroInt && t.kind < reader.kind && reader.kind <= avroDouble ||
		t.kind == avroString && reader.kind == avroBytes || t.kind == avroBytes && reader.kind == avroString
}

// answersTo reports whether the type has the given name or alias. Namespaces are ignored.
func (t *avroType) answersTo(name string) bool {
	_, own := splitName(t.name)
	_, short := splitName(name)
	return own == short || t.aliases[short]
}

func (c avroComparison) named(reader, writer *avroType) {
	if !reader.answersTo(writer.name) {
		c.report(`keep the name, or add the writer's name to the reader's "aliases"`,
			"the reader's type is named %s and the writer's %s", reader, writer)
	}
	if reader.size != writer.size {
		c.report("keep the size", "the reader's size is %d and the writer's %d", reader.size, writer.size)
	}
	c.decimals(reader, writer)
	if c.steps.spend(len(writer.symbols)) && !reader.hasDefaultSymbol() {
		for _, symbol := range writer.symbols {
			if _, found := reader.positions[symbol]; !found {
				c.report(`keep the symbol, or give the reader's enum a "default"`, "the reader lacks the writer's symbol %s", symbol)
			}
		}
	}
	for _, f := range reader.fields {
		c.at(f.name, func() { c.field(f, writer) })
	}
}

func (c avroComparison) field(f *avroField, writer *avroType) {
	c.steps.spend(len(f.aliases))
	for _, name := range append([]string{f.name}, f.aliases...) {
		if i, found := writer.positions[name]; found {
			c.types(f.typ, writer.fields[i].typ)
			return
		}
	}
	if f.node.members["default"] == nil {
		c.report(`give the field a "default", or, if it was renamed, list its other name in "aliases"`,
			"the reader's field %q has no default, and the writer lacks it", f.name)
		return
	}
	e := avroEncoder{steps: c.steps}
	err := e.fieldDefault(f, 0)
	c.steps = e.steps
	if err != nil {
		c.report(`give the field a "default" of its type; null needs a union with "null"`,
			"the writer lacks the reader's field %q, whose default is invalid: %.300s", f.name, err)
	}
}

func (c avroComparison) decimals(reader, writer *avroType) {
	if reader.precision > 0 && writer.precision > 0 && (reader.precision != writer.precision || reader.scale != writer.scale) {
		c.report("keep the precision and scale, or add a new field", "the reader has decimal(%d, %d) and the writer decimal(%d, %d)",
			reader.precision, reader.scale, writer.precision, writer.scale)
	}
}
