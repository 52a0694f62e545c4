package schema

import (
	"math"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// jsonTypes is a set of the types of JSON Schema. A number is an integer or a fraction.
type jsonTypes uint8

const (
	typeNull jsonTypes = 1 << iota
	typeBoolean
	typeInteger
	typeFraction
	typeString
	typeArray
	typeObject

	typeNumber = typeInteger | typeFraction
	typeAny    = typeObject<<1 - 1
)

// jsonTypeNames is in the order of the bits.
var jsonTypeNames = []string{"null", "boolean", "integer", "number", "string", "array", "object"}

// String lists the types.
func (t jsonTypes) String() string {
	var names []string
	for i, name := range jsonTypeNames {
		if bit := jsonTypes(1) << i; t&bit != 0 && (bit != typeInteger || t&typeFraction == 0) {
			names = append(names, name)
		}
	}
	return strings.Join(names, " or ")
}

// jsonSchema is a schema or subschema, in one form for all drafts. A nil *jsonSchema allows
// everything, and one without types allows nothing.
type jsonSchema struct {
	node     *jsonNode
	resource *jsonResource
	types    jsonTypes
	// enum maps the canonical form of each allowed value to the value. It is nil if the schema
	// has neither "enum" nor "const".
	enum map[string]*jsonNode

	minimum, maximum bound
	multipleOf       *big.Rat
	pattern          *pattern

	length, itemCount, propertyCount, containsCount span

	prefixItems                       []*jsonSchema
	items, unevaluatedItems, contains *jsonSchema
	uniqueItems                       bool

	properties, dependentSchemas                               map[string]*jsonSchema
	patternProperties                                          []patternProperty
	additionalProperties, unevaluatedProperties, propertyNames *jsonSchema
	required                                                   []string
	dependentRequired                                          map[string][]string

	ref *jsonSchema
	// dynamicRef is the static target of $dynamicRef or $recursiveRef. If dynamicAnchor is set,
	// the outermost resource with that anchor replaces it during validation.
	dynamicRef                        *jsonSchema
	dynamicAnchor                     string
	allOf, anyOf, oneOf               []*jsonSchema
	not, condition, then, alternative *jsonSchema
}

// bound is a limit on a number. Its value is nil if there is none.
type bound struct {
	value     *big.Rat
	exclusive bool
}

// The directions in which a bound excludes numbers.
const (
	below = -1
	above = 1
)

// admits reports whether b allows every number that the other bound allows. direction says
// whether they are lower or upper bounds.
func (b bound) admits(other bound, direction int) bool {
	if b.value == nil || other.value == nil {
		return b.value == nil
	}
	order := other.value.Cmp(b.value)
	return order == -direction || order == 0 && (other.exclusive || !b.exclusive)
}

// span is an inclusive range of counts.
type span struct{ least, most int }

func (s span) has(n int) bool { return n >= s.least && n <= s.most }

// pattern is a regular expression of a schema.
type pattern struct {
	text string
	// compiled is nil if the pattern needs features that Go lacks, such as look-ahead.
	compiled *regexp.Regexp
	// size is about the number of instructions.
	size int
}

// matches reports whether text matches. An unsupported pattern matches nothing.
func (p *pattern) matches(text string, steps *budget) bool {
	return p.compiled != nil && steps.spend(1+len(text)*p.size/128) && p.compiled.MatchString(text)
}

type patternProperty struct {
	*pattern
	schema *jsonSchema
}

// jsonResource is a document, or a subschema with an $id: the base of the references in it.
type jsonResource struct {
	document
	url  string
	root *jsonNode
	// draft is 4, 6, 7, 2019 or 2020.
	draft                   int
	anchors, dynamicAnchors map[string]*jsonSchema
}

// jsonRoot is a compiled JSON Schema.
type jsonRoot struct {
	schema *jsonSchema
	// subschemas is the number of subschemas in the schema and in its references.
	subschemas int
	// instructions is the size of all compiled patterns.
	instructions int
	// dynamic is set if the target of a dynamic reference depends on the path to the reference.
	dynamic bool
}

func (r *jsonRoot) recordName([]byte) (string, error) { return r.schema.node.stringAt("title"), nil }

func newJSONSchema(n *jsonNode, resource *jsonResource) *jsonSchema {
	anyCount := span{0, math.MaxInt}
	return &jsonSchema{
		node: n, resource: resource, types: typeAny,
		length: anyCount, itemCount: anyCount, propertyCount: anyCount, containsCount: span{1, math.MaxInt},
	}
}

// rational returns the exact value of a number.
func (n *jsonNode) rational() *big.Rat {
	v, _ := new(big.Rat).SetString(n.text) // the parser accepts only valid numbers
	return v
}

// splitNumber returns a JSON number as digits × 10^exponent. The digits include the sign, and
// have no zeros at either end.
func splitNumber(literal string) (digits string, exponent int) {
	if i := strings.IndexAny(literal, "eE"); i >= 0 {
		exponent, _ = strconv.Atoi(literal[i+1:]) // the parser has checked it
		literal = literal[:i]
	}
	unsigned, negative := strings.CutPrefix(literal, "-")
	whole, fraction, _ := strings.Cut(unsigned, ".")
	all := strings.TrimLeft(whole+fraction, "0")
	digits = strings.TrimRight(all, "0")
	if digits == "" {
		return "0", 0
	}
	exponent += len(all) - len(digits) - len(fraction)
	if negative {
		digits = "-" + digits
	}
	return digits, exponent
}

func (n *jsonNode) jsonType() jsonTypes {
	if n.kind == jsonNumber {
		if _, exponent := splitNumber(n.text); exponent < 0 {
			return typeFraction
		}
	}
	return [...]jsonTypes{typeNull, typeBoolean, typeInteger, typeString, typeArray, typeObject}[n.kind]
}

// appendCanonical appends a text that is the same for all values that JSON Schema calls equal.
func (n *jsonNode) appendCanonical(out []byte) []byte {
	switch n.kind {
	case jsonNumber:
		digits, exponent := splitNumber(n.text)
		return strconv.AppendInt(append(append(out, digits...), 'e'), int64(exponent), 10)
	case jsonArray:
		out = append(out, '[')
		for _, item := range n.items {
			out = item.appendCanonical(appendComma(out))
		}
		return append(out, ']')
	case jsonObject:
		out = append(out, '{')
		for _, key := range slices.Sorted(slices.Values(n.keys)) {
			out = n.members[key].appendCanonical(appendKey(out, key))
		}
		return append(out, '}')
	default:
		return n.appendTo(out, false)
	}
}

// follow returns the node that a JSON pointer selects, or nil.
func (n *jsonNode) follow(pointer string) *jsonNode {
	for _, token := range strings.Split(pointer, "/")[1:] {
		if i, err := strconv.Atoi(token); err == nil && i >= 0 && i < len(n.items) {
			n = n.items[i]
		} else {
			n = n.members[strings.ReplaceAll(strings.ReplaceAll(token, "~1", "/"), "~0", "~")]
			if n == nil {
				return nil
			}
		}
	}
	return n
}
