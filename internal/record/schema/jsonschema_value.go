package schema

import (
	"errors"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"unicode/utf8"
)

func (r *jsonRoot) decode(payload []byte) ([]byte, error) {
	n, err := parseJSON(document{text: string(payload)})
	if err != nil {
		return nil, err
	}
	return n.appendTo(nil, false), nil
}

func (r *jsonRoot) encode(_ string, text []byte) ([]byte, error) {
	if err := r.validate(text); err != nil {
		return nil, err
	}
	return r.decode(text)
}

func (r *jsonRoot) validate(payload []byte) error {
	if len(payload) > MaxValue {
		return errTooLarge
	}
	n, err := parseJSON(document{text: string(payload)})
	if err != nil {
		return err
	}
	// Even a small value may have to be tried against every alternative.
	steps := valueBudget(len(payload)) + budget(8*r.subschemas)
	v := jsonValidator{steps: &steps}
	err = v.check(r.schema, n, nil)
	if steps < 0 {
		return errTooComplex
	}
	if v.unsupported != nil {
		return fmt.Errorf("the pattern %.100q cannot be checked: rewrite it in RE2 syntax, without look-around or back-references", v.unsupported.text)
	}
	return err
}

// jsonValidator checks values. Its results mean nothing once the steps are exhausted, or
// unsupported is set.
type jsonValidator struct {
	steps *budget
	// scope lists the resources of the schemas that are being applied, outermost first.
	scope []*jsonResource
	// unsupported is a pattern that a value needed, and that could not be compiled.
	unsupported *pattern
}

// evaluated is the set of properties or items that a schema has checked. It is nil unless
// "unevaluatedProperties" or "unevaluatedItems" needs it.
type evaluated map[*jsonNode]bool

// keywordError is a violation of a schema keyword. Its message is formatted lazily, because
// most of these errors are discarded while alternatives are tried.
type keywordError struct {
	schema *jsonSchema
	// keywords lists the spellings of the violated rule.
	keywords []string
	value    *jsonNode
}

func (e keywordError) Error() string {
	rule := e.schema.node.appendMembers([]byte{'{'}, e.keywords, false)
	if len(rule) == 1 {
		return fmt.Sprintf("the schema does not allow %.60s here", e.value.appendTo(nil, false))
	}
	return fmt.Sprintf("%.60s violates %.200s", e.value.appendTo(nil, false), rule[1:])
}

func violation(s *jsonSchema, n *jsonNode, keywords ...string) error {
	return keywordError{s, keywords, n}
}

var errPropertyMissing = errors.New("the required property is missing")

// check validates n. On success it adds the properties or items that it evaluated to the set
// outer, unless that is nil.
func (v *jsonValidator) check(s *jsonSchema, n *jsonNode, outer evaluated) (err error) {
	if s == nil {
		return nil
	}
	if len(v.scope) >= maxRecursion {
		*v.steps = -1
	}
	if !v.steps.spend(1 + len(n.text)/64) {
		return errTooComplex
	}
	if s.types&n.jsonType() == 0 {
		return violation(s, n, "type")
	}
	if s.enum != nil && s.enum[v.canonical(n)] == nil {
		return violation(s, n, "enum", "const")
	}
	var seen evaluated
	if outer != nil || s.unevaluatedItems != nil || s.unevaluatedProperties != nil {
		seen = evaluated{}
	}
	v.scope = append(v.scope, s.resource)
	defer func() { v.scope = v.scope[:len(v.scope)-1] }()
	switch n.kind {
	case jsonNumber:
		err = checkNumber(s, n)
	case jsonString:
		err = v.checkString(s, n)
	case jsonArray:
		err = v.checkArray(s, n, seen)
	case jsonObject:
		err = v.checkObject(s, n, seen)
	default:
	}
	if err == nil {
		err = v.checkAll(s, n, seen)
	}
	if err == nil {
		err = v.checkAlternatives(s, n, seen)
	}
	if err == nil && seen != nil {
		err = v.checkUnevaluated(s, n, seen)
	}
	if err == nil && outer != nil {
		v.steps.spend(len(seen))
		maps.Copy(outer, seen)
	}
	return err
}

func (v *jsonValidator) canonical(n *jsonNode) string {
	text := n.appendCanonical(nil)
	v.steps.spend(len(text) / 16)
	return string(text)
}

func checkNumber(s *jsonSchema, n *jsonNode) error {
	if s.minimum.value == nil && s.maximum.value == nil && s.multipleOf == nil {
		return nil
	}
	switch exact := (bound{value: n.rational()}); {
	case !s.minimum.admits(exact, below):
		return violation(s, n, "minimum", "exclusiveMinimum")
	case !s.maximum.admits(exact, above):
		return violation(s, n, "maximum", "exclusiveMaximum")
	case s.multipleOf != nil && !isMultiple(exact.value, s.multipleOf):
		return violation(s, n, "multipleOf")
	}
	return nil
}

func isMultiple(value, of *big.Rat) bool { return new(big.Rat).Quo(value, of).IsInt() }

func (v *jsonValidator) checkString(s *jsonSchema, n *jsonNode) error {
	if !s.length.has(utf8.RuneCountInString(n.text)) {
		return violation(s, n, "minLength", "maxLength")
	}
	if s.pattern != nil && s.pattern.compiled == nil {
		v.unsupported = s.pattern
	} else if s.pattern != nil && !s.pattern.matches(n.text, v.steps) {
		return violation(s, n, "pattern")
	}
	return nil
}

// child checks a property or item, and marks it as evaluated if a schema applies to it.
func (v *jsonValidator) child(s *jsonSchema, n *jsonNode, seen evaluated) error {
	if s != nil && seen != nil {
		seen[n] = true
	}
	return v.check(s, n, nil)
}

func (v *jsonValidator) checkArray(s *jsonSchema, n *jsonNode, seen evaluated) error {
	if !s.itemCount.has(len(n.items)) {
		return violation(s, n, "minItems", "maxItems")
	}
	contained, distinct := 0, map[string]bool{}
	for i, item := range n.items {
		if !v.steps.spend(1) {
			return errTooComplex
		}
		schema := s.items
		if i < len(s.prefixItems) {
			schema = s.prefixItems[i]
		}
		if err := v.child(schema, item, seen); err != nil {
			return &valueError{strconv.Itoa(i), err}
		}
		if s.contains != nil && v.check(s.contains, item, nil) == nil {
			contained++
			if seen != nil && s.resource.draft >= 2020 {
				seen[item] = true
			}
		}
		if s.uniqueItems {
			distinct[v.canonical(item)] = true
			if len(distinct) <= i {
				return violation(s, n, "uniqueItems")
			}
		}
	}
	if s.contains != nil && !s.containsCount.has(contained) {
		return violation(s, n, "contains", "minContains", "maxContains")
	}
	return nil
}

func (v *jsonValidator) checkObject(s *jsonSchema, n *jsonNode, seen evaluated) error {
	if !s.propertyCount.has(len(n.keys)) {
		return violation(s, n, "minProperties", "maxProperties")
	}
	if err := v.checkRequired(s.required, n); err != nil {
		return err
	}
	for _, key := range n.keys {
		if !v.steps.spend(1 + len(key)/64) {
			return errTooComplex
		}
		if err := v.checkProperty(s, key, n.members[key], seen); err != nil {
			return &valueError{key, err}
		}
		if err := v.checkRequired(s.dependentRequired[key], n); err != nil {
			return err
		}
		if err := v.check(s.dependentSchemas[key], n, seen); err != nil {
			return err
		}
	}
	return nil
}

func (v *jsonValidator) checkRequired(names []string, n *jsonNode) error {
	for _, name := range names {
		if !v.steps.spend(1) || n.members[name] == nil {
			return &valueError{name, errPropertyMissing}
		}
	}
	return nil
}

func (v *jsonValidator) checkProperty(s *jsonSchema, key string, value *jsonNode, seen evaluated) error {
	for _, p := range s.patternProperties {
		if p.compiled == nil {
			v.unsupported = p.pattern
		}
	}
	for _, schema := range s.schemasFor(key, v.steps) {
		if err := v.child(schema, value, seen); err != nil {
			return err
		}
	}
	if s.propertyNames == nil {
		return nil
	}
	return v.check(s.propertyNames, &jsonNode{kind: jsonString, text: key}, nil)
}

// schemasFor returns the schemas that apply to a property, apart from "unevaluatedProperties".
func (s *jsonSchema) schemasFor(name string, steps *budget) (list []*jsonSchema) {
	if declared := s.properties[name]; declared != nil {
		list = append(list, declared)
	}
	// An unsupported pattern may match, so the property is not known to be additional.
	undecided := false
	steps.spend(len(s.patternProperties))
	for _, p := range s.patternProperties {
		undecided = undecided || p.compiled == nil
		if p.matches(name, steps) {
			list = append(list, p.schema)
		}
	}
	if list == nil && !undecided && s.additionalProperties != nil {
		list = append(list, s.additionalProperties)
	}
	return list
}

// checkAll applies the references and "allOf".
func (v *jsonValidator) checkAll(s *jsonSchema, n *jsonNode, seen evaluated) error {
	dynamic := s.dynamicRef
	if s.dynamicAnchor != "" {
		if i := slices.IndexFunc(v.scope, func(r *jsonResource) bool { return r.dynamicAnchors[s.dynamicAnchor] != nil }); i >= 0 {
			dynamic = v.scope[i].dynamicAnchors[s.dynamicAnchor]
		}
	}
	for _, list := range [][]*jsonSchema{{s.ref, dynamic}, s.allOf} {
		for _, part := range list {
			if err := v.check(part, n, seen); err != nil {
				return err
			}
		}
	}
	return nil
}

func (v *jsonValidator) checkAlternatives(s *jsonSchema, n *jsonNode, seen evaluated) error {
	// The function matches counts the matching branches. It stops at the given count, unless
	// every branch must run to mark the properties and items that it evaluates.
	matches := func(branches []*jsonSchema, enough int) (count int) {
		for i := 0; i < len(branches) && *v.steps >= 0 && (count < enough || seen != nil); i++ {
			if v.check(branches[i], n, seen) == nil {
				count++
			}
		}
		return count
	}
	switch {
	case s.anyOf != nil && matches(s.anyOf, 1) == 0:
		return violation(s, n, "anyOf")
	case s.oneOf != nil && matches(s.oneOf, 2) != 1:
		return violation(s, n, "oneOf")
	case s.not != nil && v.check(s.not, n, nil) == nil:
		return violation(s, n, "not")
	case s.condition == nil:
		return nil
	case v.check(s.condition, n, seen) == nil:
		return v.check(s.then, n, seen)
	default:
		return v.check(s.alternative, n, seen)
	}
}

func (v *jsonValidator) checkUnevaluated(s *jsonSchema, n *jsonNode, seen evaluated) error {
	for i, item := range n.items {
		if !seen[item] {
			if err := v.child(s.unevaluatedItems, item, seen); err != nil {
				return &valueError{strconv.Itoa(i), err}
			}
		}
	}
	for _, key := range n.keys {
		if value := n.members[key]; !seen[value] {
			if err := v.child(s.unevaluatedProperties, value, seen); err != nil {
				return &valueError{key, err}
			}
		}
	}
	return nil
}
