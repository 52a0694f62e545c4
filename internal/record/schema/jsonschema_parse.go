package schema

import (
	"cmp"
	"strings"
)

// recursiveAnchor stands for $recursiveAnchor among the dynamic anchors.
const recursiveAnchor = "#"

// jsonSchemaParser compiles a schema and its references. It has no loader: a $ref can reach
// only the documents that it was given.
type jsonSchemaParser struct {
	schemas map[*jsonNode]*jsonSchema
	// resources is keyed by URL, and also by the name of a reference.
	resources map[string]*jsonResource
	patterns  map[string]*pattern
	// patternBudget is the number of instructions that further patterns may have.
	patternBudget budget
	// unresolved lists the references, which are resolved once all resources are known.
	unresolved []func()
	lenient    bool
	// err is the first error.
	err error
}

func compileJSONSchema(root document, references []document, opts Options) (*Compiled, error) {
	p := jsonSchemaParser{
		schemas: map[*jsonNode]*jsonSchema{}, resources: map[string]*jsonResource{}, patterns: map[string]*pattern{},
		patternBudget: maxPatternSize, lenient: opts.Lenient,
	}
	for _, doc := range references {
		p.parseDocument(doc)
	}
	s := p.parseDocument(root)
	for i := 0; i < len(p.unresolved) && p.err == nil; i++ { // resolving may add references
		p.unresolved[i]()
	}
	if p.err != nil {
		return nil, p.err
	}
	text, normalized := string(s.node.appendTo(nil, false)), string(s.node.appendTo(nil, true))
	compiled := &jsonRoot{s, len(p.schemas), maxPatternSize - int(p.patternBudget), p.bindDynamicReferences(s)}
	return &Compiled{format: JSON, text: text, normalized: normalized, inlined: normalized, serialized: text, codec: compiled}, nil
}

// bindDynamicReferences makes each dynamic reference static that has only one possible target,
// and reports whether others remain. An anchor in the root's resource is always the outermost.
func (p *jsonSchemaParser) bindDynamicReferences(root *jsonSchema) (remain bool) {
	seen, declarations := map[*jsonResource]bool{}, map[string]int{}
	for _, s := range p.schemas {
		if !seen[s.resource] {
			seen[s.resource] = true
			for anchor := range s.resource.dynamicAnchors {
				declarations[anchor]++
			}
		}
	}
	for _, s := range p.schemas {
		switch outermost := root.resource.dynamicAnchors[s.dynamicAnchor]; {
		case s.dynamicAnchor == "":
		case outermost != nil:
			s.dynamicRef, s.dynamicAnchor = outermost, ""
		case declarations[s.dynamicAnchor] == 1:
			s.dynamicAnchor = ""
		default:
			remain = true
		}
	}
	return remain
}

func (p *jsonSchemaParser) fail(r *jsonResource, n *jsonNode, format string, args ...any) {
	if p.err == nil {
		p.err = r.errorAt(n.offset, format, args...)
	}
}

// fault reports a mistake that is ignored in lenient mode, and in references, which were checked
// when they were registered or imported.
func (p *jsonSchemaParser) fault(r *jsonResource, n *jsonNode, format string, args ...any) {
	if !p.lenient && r.name == "" {
		p.fail(r, n, format, args...)
	}
}

func (p *jsonSchemaParser) parseDocument(doc document) *jsonSchema {
	n, err := parseJSON(doc)
	if err != nil {
		p.err = cmp.Or(p.err, err)
		return nil
	}
	outer := &jsonResource{document: doc, url: baseURL, draft: 7}
	if !n.is(jsonObject) && !n.is(jsonBool) {
		p.fail(outer, n, "a schema must be an object, true or false")
	}
	address, _ := resolveURL(baseURL, doc.name)
	r := p.addResource(outer, n, cmp.Or(address, baseURL))
	p.resources[doc.name] = r
	return p.parse(n, r)
}

// draftOf returns the draft that the URL of a meta-schema names, or 0.
func draftOf(address string) int {
	_, path, _ := strings.Cut(strings.TrimSuffix(address, "#"), "://json-schema.org/")
	return map[string]int{
		"draft-04/schema":      4,
		"draft-06/schema":      6,
		"draft-07/schema":      7,
		"draft/2019-09/schema": 2019,
		"draft/2020-12/schema": 2020,
	}[path]
}

func (p *jsonSchemaParser) addResource(outer *jsonResource, n *jsonNode, address string) *jsonResource {
	r := &jsonResource{
		document: outer.document, url: address, root: n, draft: cmp.Or(draftOf(n.stringAt("$schema")), outer.draft),
		anchors: map[string]*jsonSchema{}, dynamicAnchors: map[string]*jsonSchema{},
	}
	p.resources[address] = r
	return r
}

func (p *jsonSchemaParser) parse(n *jsonNode, r *jsonResource) *jsonSchema {
	if n == nil {
		return nil
	}
	if s := p.schemas[n]; s != nil {
		return s
	}
	if len(p.schemas) == maxSubschemas {
		p.fail(r, n, "a schema and its references may have %d subschemas", maxSubschemas)
		return newJSONSchema(n, r)
	}
	s := newJSONSchema(n, r)
	p.schemas[n] = s
	switch {
	case n.is(jsonObject):
		keywordParser{p, s}.parseKeywords()
	case !n.is(jsonBool):
		p.fault(r, n, "a schema must be an object, true or false")
	case n.text == "false":
		s.types = 0
	}
	return s
}

// identify registers the $id and the anchors of the schema.
func (p keywordParser) identify() {
	s, key := p.s, "$id"
	if s.resource.draft == 4 {
		key = "id"
	}
	if id := p.member(key, jsonString); id != nil {
		address, fragment := resolveURL(s.resource.url, id.text)
		switch {
		case address == "":
			p.fault(s.resource, id, "%q must be a URL of at most %d bytes", key, maxNameLen)
		case s.resource.root == s.node:
			s.resource.url, p.resources[address] = address, s.resource
		case address != s.resource.url:
			s.resource = p.addResource(s.resource, s.node, address)
		}
		if fragment != "" {
			s.resource.anchors[fragment] = s
		}
	}
	if anchor := p.member("$anchor", jsonString); anchor != nil {
		s.resource.anchors[anchor.text] = s
	}
	if anchor := p.member("$dynamicAnchor", jsonString); anchor != nil {
		s.resource.anchors[anchor.text], s.resource.dynamicAnchors[anchor.text] = s, s
	}
	if anchor := s.node.members["$recursiveAnchor"]; anchor != nil && anchor.text == "true" {
		s.resource.dynamicAnchors[recursiveAnchor] = s
	}
}

func (p keywordParser) parseReferences() {
	s := p.s
	if n := p.member("$ref", jsonString); n != nil {
		p.unresolved = append(p.unresolved, func() { s.ref, _ = p.lookUp(s.resource, n) })
	}
	recursive := p.member("$recursiveRef", jsonString)
	if n := cmp.Or(p.member("$dynamicRef", jsonString), recursive); n != nil && s.resource.draft >= 2019 {
		p.unresolved = append(p.unresolved, func() {
			target, anchor := p.lookUp(s.resource, n)
			if n == recursive {
				anchor = recursiveAnchor
			}
			s.dynamicRef = target
			if target != nil && target.resource.dynamicAnchors[anchor] == target {
				s.dynamicAnchor = anchor
			}
		})
	}
}

// lookUp returns the target and the fragment of a reference. A meta-schema allows everything.
func (p *jsonSchemaParser) lookUp(from *jsonResource, reference *jsonNode) (target *jsonSchema, fragment string) {
	name, _, _ := strings.Cut(reference.text, "#")
	address, fragment := resolveURL(from.url, reference.text)
	r := from
	if name != "" {
		r = p.resources[name]
		if address != "" {
			r = cmp.Or(p.resources[address], r)
		}
	}
	switch {
	case r == nil && draftOf(name) != 0:
		return nil, ""
	case r == nil:
		p.fault(from, reference, "%.200q is not among the references, and files and URLs are never read: register it, and add a reference with this name", name)
		return nil, ""
	case fragment == "" || fragment[0] == '/':
		target = p.parse(r.root.follow(fragment), r)
	default:
		target = r.anchors[fragment]
	}
	if target == nil {
		p.fault(from, reference, "%.200q points to nothing", reference.text)
	}
	return target, fragment
}
