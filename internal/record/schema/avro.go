package schema

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

type avroKind uint8

// The primitive kinds come first, and the numeric kinds are in the order of Avro's type
// promotion.
const (
	avroNull avroKind = iota
	avroBoolean
	avroInt
	avroLong
	avroFloat
	avroDouble
	avroBytes
	avroString
	avroRecord
	avroEnum
	avroFixed
	avroArray
	avroMap
	avroUnion
)

var avroKindNames = []string{
	"null", "boolean", "int", "long", "float", "double", "bytes", "string", "record", "enum", "fixed", "array", "map", "union",
}

// avroType is one type of an Avro schema. All uses of a named type share one avroType, so types
// may form cycles.
type avroType struct {
	kind avroKind
	// node is the definition, which holds the attributes that do not affect the encoding.
	node *jsonNode
	// name is the full name of a record, enum or fixed.
	name string
	// aliases holds the aliases without their namespaces.
	aliases map[string]bool
	// referenced is set if the type is defined in a referenced schema.
	referenced bool
	fields     []*avroField
	symbols    []string
	// positions maps the name of a field, a symbol or a branch to its index.
	positions map[string]int
	branches  []*avroType
	// element is the type of an array's items or of a map's values.
	element *avroType
	size    int
	// precision is 0 unless the type is a valid decimal.
	precision, scale int
}

type avroField struct {
	name    string
	typ     *avroType
	aliases []string
	node    *jsonNode
}

// String returns the name that identifies the type as a branch of a union.
func (t *avroType) String() string { return cmp.Or(t.name, avroKindNames[t.kind]) }

func (t *avroType) recordName([]byte) (string, error) { return t.String(), nil }

func splitName(full string) (namespace, short string) {
	dot := strings.LastIndexByte(full, '.')
	return full[:max(dot, 0)], full[dot+1:]
}

func qualify(namespace, name string) string {
	if namespace == "" || strings.Contains(name, ".") {
		return strings.TrimPrefix(name, ".")
	}
	return namespace + "." + name
}

func compileAvro(root document, references []document, opts Options) (*Compiled, error) {
	p := avroParser{named: map[string]*avroType{}}
	for _, doc := range references {
		// Parse a referenced schema leniently: it was checked when it was registered or
		// imported.
		if _, err := p.parseDocument(doc, true); err != nil {
			return nil, err
		}
	}
	t, err := p.parseDocument(root, opts.Lenient)
	if err != nil {
		return nil, err
	}
	c := &Compiled{format: Avro, codec: t}
	if c.warnings, err = p.checkDefaults(); err != nil {
		return nil, err
	}
	c.text = printAvro(t, avroPrinter{})
	c.normalized = printAvro(t, avroPrinter{normalize: true})
	c.inlined, c.serialized = c.normalized, c.text
	if len(references) > 0 {
		c.inlined = printAvro(t, avroPrinter{normalize: true, inline: true})
	}
	if max(len(c.text), len(c.normalized), len(c.inlined)) > maxDecoded {
		return nil, root.errorAt(0, "the schema has more than %d bytes with qualified names: use a shorter namespace", maxDecoded)
	}
	return c, nil
}

type avroParser struct {
	named map[string]*avroType

	// The fields below describe the current document.
	document
	lenient bool
	defined map[string]bool
	// withDefault lists the fields whose default is checked once all types are complete.
	withDefault []*avroField
	// forward holds placeholders for the types that a lenient document uses before it defines them.
	forward []*avroType
}

func (p *avroParser) parseDocument(doc document, lenient bool) (*avroType, error) {
	*p = avroParser{named: p.named, document: doc, lenient: lenient, defined: map[string]bool{}}
	n, err := parseJSON(doc)
	if err != nil {
		return nil, err
	}
	t, err := p.parse(n, "")
	if err != nil {
		return nil, err
	}
	for _, placeholder := range p.forward {
		if !p.defined[placeholder.name] {
			return nil, p.unknownType(placeholder.node)
		}
		*placeholder = *p.named[placeholder.name]
	}
	return t, nil
}

// checkDefaults returns warnings of the invalid defaults in the current document. Other registries
// accept them, and schemas in use have them. Everywhere an invalid default counts as none.
func (p *avroParser) checkDefaults() (warnings []string, err error) {
	e := avroEncoder{steps: maxSteps}
	for _, f := range p.withDefault {
		e.out = e.out[:0]
		err := e.fieldDefault(f, 0)
		if err == nil {
			continue
		}
		offset := f.node.members["default"].offset
		if e.steps < 0 && !p.lenient {
			return nil, p.errorAt(offset, "the default of field %q is invalid: %v", f.name, err)
		}
		if e.steps >= 0 && len(warnings) < maxWarnings {
			warnings = append(warnings, p.errorAt(offset, "the default of field %q is invalid, and counts as none: %.300s", f.name, err).Error())
		}
	}
	return warnings, nil
}

func (p *avroParser) parse(n *jsonNode, namespace string) (*avroType, error) {
	switch n.kind {
	case jsonString:
		return p.lookUp(n, namespace)
	case jsonArray:
		return p.parseUnion(n, namespace)
	default:
	}
	typeName := n.members["type"]
	if !typeName.is(jsonString) {
		return nil, p.errorAt(n.offset, `a type is a name, an array of types, or an object with the string "type"`)
	}
	kind := slices.Index(avroKindNames[:avroUnion], typeName.text)
	if typeName.text == "error" {
		kind = int(avroRecord)
	}
	if kind < 0 {
		return p.lookUp(typeName, namespace)
	}
	t := &avroType{kind: avroKind(kind), node: n}
	var err error
	switch t.kind {
	case avroRecord, avroEnum, avroFixed:
		err = p.parseNamed(t, namespace)
	case avroArray, avroMap:
		element := n.members[t.elementKey()]
		if element == nil {
			return nil, p.errorAt(n.offset, "the %s needs %q", t, t.elementKey())
		}
		t.element, err = p.parse(element, namespace)
	default:
	}
	t.readDecimal()
	return t, err
}

func (t *avroType) elementKey() string {
	if t.kind == avroMap {
		return "values"
	}
	return "items"
}

// readDecimal sets precision and scale. As the specification requires, an invalid logical type
// is ignored.
func (t *avroType) readDecimal() {
	if t.kind != avroBytes && t.kind != avroFixed || t.node.stringAt("logicalType") != "decimal" {
		return
	}
	precision, _ := intAt(t.node, "precision")
	scale, _ := intAt(t.node, "scale")
	if scale >= 0 && scale <= precision {
		t.precision, t.scale = precision, scale
	}
}

func intAt(n *jsonNode, key string) (int, bool) {
	if n.members[key] == nil {
		return 0, false
	}
	i, err := strconv.ParseInt(n.members[key].text, 10, 32)
	return int(i), err == nil
}

func (p *avroParser) lookUp(n *jsonNode, namespace string) (*avroType, error) {
	if kind := slices.Index(avroKindNames[:avroRecord], n.text); kind >= 0 {
		return &avroType{kind: avroKind(kind), node: n}, nil
	}
	if t := cmp.Or(p.named[qualify(namespace, n.text)], p.named[n.text]); t != nil {
		return t, nil
	}
	if name := qualify(namespace, n.text); p.lenient && name != "" {
		p.forward = append(p.forward, &avroType{kind: avroRecord, node: n, name: name})
		return p.forward[len(p.forward)-1], nil
	}
	return nil, p.unknownType(n)
}

func (p *avroParser) unknownType(n *jsonNode) error {
	return p.errorAt(n.offset, "unknown type %.200q: define it before its first use, or add a reference to it", n.text)
}

func (p *avroParser) parseUnion(n *jsonNode, namespace string) (*avroType, error) {
	t := &avroType{kind: avroUnion, node: n, positions: map[string]int{}}
	for _, item := range n.items {
		branch, err := p.parse(item, namespace)
		if err != nil {
			return nil, err
		}
		if branch.kind == avroUnion {
			return nil, p.errorAt(item.offset, "a union cannot contain a union: merge the two")
		}
		if !t.addPosition(branch.String()) {
			return nil, p.errorAt(item.offset, "the union contains %s twice", branch)
		}
		t.branches = append(t.branches, branch)
	}
	return t, nil
}

// addPosition gives name the next index, and reports whether the name is new.
func (t *avroType) addPosition(name string) bool {
	_, exists := t.positions[name]
	if !exists {
		t.positions[name] = len(t.positions)
	}
	return !exists
}

// Java's Avro library accepts all letters in names, so such schemas are in use.
var avroName = regexp.MustCompile(`^[\pL_][\pL\p{Nd}_]*$`)

func (p *avroParser) checkName(n *jsonNode, name string) error {
	if name == "" || len(name) > maxNameLen || !p.lenient && !avroName.MatchString(name) {
		return p.errorAt(n.offset, "invalid name %.200q: use 1 to %d letters, digits and underscores, and no digit first", name, maxNameLen)
	}
	return nil
}

func (p *avroParser) parseNamed(t *avroType, namespace string) error {
	n := t.node
	if !n.members["name"].is(jsonString) {
		return p.errorAt(n.offset, `the %s needs the string "name"`, t)
	}
	if n.members["namespace"].is(jsonString) {
		namespace = n.stringAt("namespace")
	}
	t.name = qualify(namespace, n.stringAt("name"))
	if len(t.name) > maxNameLen {
		return p.errorAt(n.offset, "a full name may have %d bytes", maxNameLen)
	}
	for part := range strings.SplitSeq(t.name, ".") {
		if err := p.checkName(n.members["name"], part); err != nil {
			return err
		}
	}
	// Another document may define the name too: clients inline what they also reference.
	if p.defined[t.name] || slices.Contains(avroKindNames[:avroRecord], t.name) {
		return p.errorAt(n.members["name"].offset, "the type %s is already defined: refer to it by its name", t)
	}
	p.named[t.name], p.defined[t.name] = t, true
	t.referenced, t.positions, t.aliases = p.name != "", map[string]int{}, map[string]bool{}
	aliases, err := p.aliases(n)
	if err != nil {
		return err
	}
	for _, alias := range aliases {
		_, short := splitName(alias)
		t.aliases[short] = true
	}
	switch t.kind {
	case avroRecord:
		return p.parseFields(t)
	case avroEnum:
		return p.parseSymbols(t)
	default:
		var found bool
		t.size, found = intAt(n, "size")
		if !found || t.size < 0 {
			return p.errorAt(n.offset, `the fixed %s needs a "size" of 0 or more bytes`, t)
		}
		return nil
	}
}

func (p *avroParser) aliases(n *jsonNode) (aliases []string, err error) {
	list := n.members["aliases"]
	if list == nil {
		return nil, nil
	}
	if !list.is(jsonArray) || slices.ContainsFunc(list.items, func(item *jsonNode) bool { return !item.is(jsonString) }) {
		return nil, p.errorAt(list.offset, `"aliases" must be an array of strings`)
	}
	for _, item := range list.items {
		aliases = append(aliases, item.text)
	}
	return aliases, nil
}

func (p *avroParser) parseFields(t *avroType) (err error) {
	list := t.node.members["fields"]
	if !list.is(jsonArray) {
		return p.errorAt(t.node.offset, `the record %s needs the array "fields"`, t)
	}
	namespace, _ := splitName(t.name)
	for _, n := range list.items {
		f := &avroField{name: n.stringAt("name"), node: n}
		if f.name == "" || n.members["type"] == nil {
			return p.errorAt(n.offset, `a field is an object with "name" and "type"`)
		}
		if err := p.checkName(n.members["name"], f.name); err != nil {
			return err
		}
		if !t.addPosition(f.name) {
			return p.errorAt(n.offset, "the record %s has two fields named %q", t, f.name)
		}
		if f.typ, err = p.parse(p.typeOfField(n), namespace); err != nil {
			return err
		}
		if f.aliases, err = p.aliases(n); err != nil {
			return err
		}
		if n.members["default"] != nil {
			p.withDefault = append(p.withDefault, f)
		}
		t.fields = append(t.fields, f)
	}
	return nil
}

// typeOfField returns the node that defines a field's type. Some libraries allow a flat form, in
// which the field itself has the type's attributes: {"name": "a", "type": "array", "items": "int"}.
func (p *avroParser) typeOfField(field *jsonNode) *jsonNode {
	attribute := map[string]string{
		"record": "fields",
		"error":  "fields",
		"enum":   "symbols",
		"fixed":  "size",
		"array":  "items",
		"map":    "values",
	}[field.stringAt("type")]
	if p.lenient && attribute != "" && field.members[attribute] != nil {
		return field
	}
	return field.members["type"]
}

func (p *avroParser) parseSymbols(t *avroType) error {
	list := t.node.members["symbols"]
	if !list.is(jsonArray) {
		return p.errorAt(t.node.offset, `the enum %s needs the array "symbols"`, t)
	}
	for _, n := range list.items {
		if !n.is(jsonString) || !t.addPosition(n.text) {
			return p.errorAt(n.offset, "the symbols of %s must be distinct strings", t)
		}
		if err := p.checkName(n, n.text); err != nil {
			return err
		}
		t.symbols = append(t.symbols, n.text)
	}
	// Java's Avro library refuses an unknown symbol, but ignores a default that is no string.
	if n := t.node.members["default"]; n.is(jsonString) && !p.lenient && !t.hasDefaultSymbol() {
		return p.errorAt(n.offset, "the default of %s must be one of its symbols", t)
	}
	return nil
}

func (t *avroType) hasDefaultSymbol() bool {
	_, found := t.positions[t.node.stringAt("default")]
	return found
}
