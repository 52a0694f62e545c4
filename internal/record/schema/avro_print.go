package schema

import "slices"

// avroPrinter prints attributes in the order of Java's Avro library, so that a schema file and
// the text that a Java serializer derives from it are the same schema. Unlike Avro's Parsing
// Canonical Form, it keeps defaults, docs and logical types.
type avroPrinter struct {
	// normalize qualifies all names and sorts custom attributes.
	normalize bool
	// inline makes the printer include the definitions of referenced types.
	inline  bool
	printed map[string]bool
	out     []byte
}

func printAvro(t *avroType, p avroPrinter) string {
	p.printed = map[string]bool{}
	p.print(t, "")
	return string(p.out)
}

func (p *avroPrinter) print(t *avroType, namespace string) {
	switch {
	case len(p.out) > maxDecoded: // too long: stop printing, the caller rejects the schema
	case t.name != "":
		p.printNamed(t, namespace)
	case t.kind == avroUnion:
		p.out = append(p.out, '[')
		for _, branch := range t.branches {
			p.out = appendComma(p.out)
			p.print(branch, namespace)
		}
		p.out = append(p.out, ']')
	case t.element != nil:
		p.open(t)
		p.out = appendKey(p.out, t.elementKey())
		p.print(t.element, namespace)
		p.close(t.node, "type", t.elementKey())
	case len(t.node.keys) > 1:
		p.open(t)
		p.close(t.node, "type")
	default:
		p.out = appendQuoted(p.out, t.String())
	}
}

func (p *avroPrinter) open(t *avroType) {
	p.out = append(p.out, '{')
	p.attributes(t.node, "type")
}

// attributes prints those of the given attributes that n has, in the given order.
func (p *avroPrinter) attributes(n *jsonNode, keys ...string) {
	for _, key := range keys {
		p.out = n.appendMembers(p.out, []string{key}, p.normalize)
	}
}

// close prints the attributes of n other than the handled ones, and ends the object.
func (p *avroPrinter) close(n *jsonNode, handled ...string) {
	rest := slices.DeleteFunc(slices.Clone(n.keys), func(key string) bool { return slices.Contains(handled, key) })
	p.out = append(n.appendMembers(p.out, rest, p.normalize), '}')
}

func (p *avroPrinter) printNamed(t *avroType, enclosing string) {
	namespace, name := splitName(t.name)
	if p.printed[t.name] || t.referenced && !p.inline {
		if p.normalize || namespace != enclosing || slices.Contains(avroKindNames, name) {
			name = t.name
		}
		p.out = appendQuoted(p.out, name)
		return
	}
	p.printed[t.name] = true
	p.open(t)
	qualified := p.normalize && namespace != ""
	if qualified {
		name = t.name
	}
	p.out = appendQuoted(appendKey(p.out, "name"), name)
	if !qualified && namespace != enclosing {
		p.out = appendQuoted(appendKey(p.out, "namespace"), namespace)
	}
	p.attributes(t.node, "doc")
	if t.kind == avroRecord {
		p.printFields(t, namespace)
	}
	p.attributes(t.node, "symbols", "size", "default", "aliases")
	p.close(t.node, "type", "name", "namespace", "doc", "fields", "symbols", "size", "default", "aliases")
}

func (p *avroPrinter) printFields(t *avroType, namespace string) {
	p.out = append(appendKey(p.out, "fields"), '[')
	for _, f := range t.fields {
		p.out = append(appendComma(p.out), '{')
		p.attributes(f.node, "name")
		p.out = appendKey(p.out, "type")
		p.print(f.typ, namespace)
		p.attributes(f.node, "doc", "default")
		if f.node.stringAt("order") != "ascending" {
			p.attributes(f.node, "order")
		}
		p.attributes(f.node, "aliases")
		if f.typ.node == f.node { // the flat form: the type has printed the other attributes
			p.out = append(p.out, '}')
			continue
		}
		p.close(f.node, "name", "type", "doc", "default", "order", "aliases")
	}
	p.out = append(p.out, ']')
}
