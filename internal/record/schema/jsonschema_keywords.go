package schema

import (
	"cmp"
	"errors"
	"math"
	"regexp"
	"regexp/syntax"
	"slices"
)

// keywordParser reads the keywords of one schema object. It ignores unknown keywords, and
// "format", which is an annotation.
type keywordParser struct {
	*jsonSchemaParser
	s *jsonSchema
}

func (p keywordParser) parseKeywords() {
	s := p.s
	// Before draft 2019-09, $ref hides the keywords next to it.
	onlyRef := s.resource.draft < 2019 && s.node.members["$ref"] != nil
	if !onlyRef || s.resource.root == s.node {
		p.identify()
	}
	p.parseReferences()
	p.schemaMap("definitions")
	p.schemaMap("$defs")
	if onlyRef {
		return
	}
	p.member("title", jsonString)
	p.member("description", jsonString)
	p.parseTypes()
	p.parseEnum()
	p.parseScalars()
	p.parseArrays()
	p.parseObjects()
	s.allOf, s.anyOf, s.oneOf = p.schemaList("allOf"), p.schemaList("anyOf"), p.schemaList("oneOf")
	s.not = p.schema("not")
	if s.resource.draft >= 7 {
		s.condition, s.then, s.alternative = p.schema("if"), p.schema("then"), p.schema("else")
	}
	if s.resource.draft >= 2019 {
		s.unevaluatedItems, s.unevaluatedProperties = p.schema("unevaluatedItems"), p.schema("unevaluatedProperties")
		s.containsCount = p.span("minContains", "maxContains", 1)
	}
}

// member returns the value of a keyword if it has the given kind, and otherwise nil.
func (p keywordParser) member(key string, kind jsonKind) *jsonNode {
	n := p.s.node.members[key]
	if n != nil && n.kind != kind {
		p.fault(p.s.resource, n, "%q must be %s",
			key, [...]string{"null", "true or false", "a number", "a string", "an array", "an object"}[kind])
		return nil
	}
	return n
}

func (p keywordParser) schema(key string) *jsonSchema {
	return p.parse(p.s.node.members[key], p.s.resource)
}

func (p keywordParser) schemaList(key string) (list []*jsonSchema) {
	if n := p.member(key, jsonArray); n != nil {
		for _, item := range n.items {
			list = append(list, p.parse(item, p.s.resource))
		}
	}
	return list
}

func (p keywordParser) schemaMap(key string) map[string]*jsonSchema {
	n := p.member(key, jsonObject)
	if n == nil {
		return nil
	}
	schemas := map[string]*jsonSchema{}
	for _, name := range n.keys {
		schemas[name] = p.parse(n.members[name], p.s.resource)
	}
	return schemas
}

// names reads an array of property names, which may be nil.
func (p keywordParser) names(n *jsonNode) (names []string) {
	if n == nil {
		return nil
	}
	for _, item := range n.items {
		if !item.is(jsonString) {
			p.fault(p.s.resource, item, "a property name must be a string")
		}
		names = append(names, item.text)
	}
	return names
}

func (p keywordParser) span(leastKey, mostKey string, least int) span {
	count := func(key string, absent int) int {
		n := p.member(key, jsonNumber)
		if n == nil {
			return absent
		}
		v := n.rational()
		if !v.IsInt() || v.Sign() < 0 {
			p.fault(p.s.resource, n, "%q must be an integer of 0 or more", key)
			return absent
		}
		if !v.Num().IsInt64() {
			return math.MaxInt
		}
		return int(v.Num().Int64())
	}
	return span{count(leastKey, least), count(mostKey, math.MaxInt)}
}

func (p keywordParser) parseTypes() {
	n := p.s.node.members["type"]
	if n == nil {
		return
	}
	names := n.items
	if len(names) == 0 {
		names = []*jsonNode{n}
	}
	p.s.types = 0
	for _, name := range names {
		switch i := slices.Index(jsonTypeNames, name.text); {
		case i < 0 || !name.is(jsonString):
			p.fault(p.s.resource, name, `"type" must be one or more of the strings %q`, jsonTypeNames)
			p.s.types = typeAny
		case name.text == "number":
			p.s.types |= typeNumber
		default:
			p.s.types |= 1 << i
		}
	}
}

func (p keywordParser) parseEnum() {
	s := p.s
	if list := p.member("enum", jsonArray); list != nil {
		s.enum = map[string]*jsonNode{}
		for _, value := range list.items {
			s.enum[string(value.appendCanonical(nil))] = value
		}
	}
	if value := s.node.members["const"]; value != nil {
		key := string(value.appendCanonical(nil))
		if s.enum != nil && s.enum[key] == nil {
			s.types = 0
		}
		s.enum = map[string]*jsonNode{key: value}
	}
}

func (p keywordParser) parseScalars() {
	s := p.s
	s.minimum, s.maximum = p.bound("minimum", "exclusiveMinimum", below), p.bound("maximum", "exclusiveMaximum", above)
	if n := p.member("multipleOf", jsonNumber); n != nil && n.rational().Sign() > 0 {
		s.multipleOf = n.rational()
	} else if n != nil {
		p.fault(s.resource, n, `"multipleOf" must be greater than 0`)
	}
	s.length = p.span("minLength", "maxLength", 0)
	if n := p.member("pattern", jsonString); n != nil {
		s.pattern = p.pattern(n.text, n)
	}
}

// bound returns the tighter of an inclusive and an exclusive limit.
func (p keywordParser) bound(key, exclusiveKey string, direction int) (b bound) {
	if n := p.member(key, jsonNumber); n != nil {
		b.value = n.rational()
	}
	if flag := p.s.node.members[exclusiveKey]; flag.is(jsonBool) { // the form of draft 4
		b.exclusive = flag.text == "true"
	} else if n := p.member(exclusiveKey, jsonNumber); n != nil {
		if exclusive := (bound{n.rational(), true}); b.admits(exclusive, direction) {
			return exclusive
		}
	}
	return b
}

// unicodeEscape matches JavaScript's \uXXXX, which Go writes as \x{XXXX}.
var unicodeEscape = regexp.MustCompile(`\\u([[:xdigit:]]{4})`)

func (p keywordParser) pattern(text string, at *jsonNode) *pattern {
	if known := p.patterns[text]; known != nil {
		return known
	}
	result := &pattern{text: text}
	p.patterns[text] = result
	if len(text) > maxPatternLen {
		p.fail(p.s.resource, at, "a pattern may have %d bytes", maxPatternLen)
	}
	if p.err != nil {
		return result
	}
	text = unicodeEscape.ReplaceAllString(text, `\x{$1}`)
	tree, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		// Report only these errors. Most others come from features of JavaScript's patterns
		// that Go lacks.
		mistakes := []syntax.ErrorCode{
			syntax.ErrMissingBracket,
			syntax.ErrMissingParen,
			syntax.ErrUnexpectedParen,
			syntax.ErrMissingRepeatArgument,
			syntax.ErrTrailingBackslash,
		}
		if invalid := (*syntax.Error)(nil); errors.As(err, &invalid) && slices.Contains(mistakes, invalid.Code) {
			p.fault(p.s.resource, at, "invalid pattern: %s", invalid.Code)
		}
		return result
	}
	result.size = patternSize(tree)
	if !p.patternBudget.spend(result.size) {
		p.fail(p.s.resource, at, `the patterns are too large together: use "maxLength" in place of large repeat counts`)
		return result
	}
	result.compiled, _ = regexp.Compile(text) // the text was parsed above
	return result
}

func patternSize(tree *syntax.Regexp) int {
	size := len(tree.Rune)
	if tree.Op == syntax.OpCharClass {
		size /= 64
	}
	for _, sub := range tree.Sub {
		size += patternSize(sub)
	}
	return (1 + size) * max(1, tree.Min, tree.Max)
}

func (p keywordParser) parseArrays() {
	s := p.s
	if s.node.members["items"].is(jsonArray) { // the form before draft 2020-12
		s.prefixItems, s.items = p.schemaList("items"), p.schema("additionalItems")
	} else {
		s.items = p.schema("items")
	}
	if s.resource.draft >= 2020 && s.prefixItems == nil {
		s.prefixItems = p.schemaList("prefixItems")
	}
	s.contains, s.itemCount = p.schema("contains"), p.span("minItems", "maxItems", 0)
	if n := p.member("uniqueItems", jsonBool); n != nil {
		s.uniqueItems = n.text == "true"
	}
}

func (p keywordParser) parseObjects() {
	s := p.s
	s.properties, s.required = p.schemaMap("properties"), p.names(p.member("required", jsonArray))
	s.additionalProperties, s.propertyNames = p.schema("additionalProperties"), p.schema("propertyNames")
	s.propertyCount = p.span("minProperties", "maxProperties", 0)
	if n := p.member("patternProperties", jsonObject); n != nil {
		for _, text := range n.keys {
			s.patternProperties = append(s.patternProperties, patternProperty{
				p.pattern(text, n.members[text]),
				p.parse(n.members[text], s.resource),
			})
		}
	}
	p.parseDependencies("dependencies")
	if s.resource.draft >= 2019 {
		p.parseDependencies("dependentRequired")
		p.parseDependencies("dependentSchemas")
	}
}

func (p keywordParser) parseDependencies(key string) {
	s := p.s
	n := cmp.Or(p.member(key, jsonObject), &jsonNode{})
	for _, name := range n.keys {
		if s.dependentRequired == nil {
			s.dependentRequired, s.dependentSchemas = map[string][]string{}, map[string]*jsonSchema{}
		}
		if value := n.members[name]; value.is(jsonArray) {
			s.dependentRequired[name] = p.names(value)
		} else {
			s.dependentSchemas[name] = p.parse(value, s.resource)
		}
	}
}
