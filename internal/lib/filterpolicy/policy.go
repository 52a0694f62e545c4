package filterpolicy

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// Scope is the part of a message to which a policy applies.
type Scope uint8

// The values of a subscription's FilterPolicyScope.
const (
	Attributes Scope = iota
	Body
)

// Policy is a compiled filter policy. It is immutable and safe for concurrent use.
type Policy struct {
	scope Scope
	// alternatives is empty for the policy {}, which accepts every message.
	alternatives []*key
}

// key is a node in the tree of one alternative. The root has no name.
type key struct {
	name       string
	conditions []condition
	children   []*key
	// tests is the number of values in the conditions of all descendants.
	tests int
}

// alternative is one choice of a branch from every "$or".
type alternative struct {
	leaves []leaf
	// combinations is the product, over the leaves, of the number of values times the level of
	// nesting. Amazon limits the sum over the alternatives.
	combinations int
}

type leaf struct {
	path      []string
	condition condition
}

// Compile checks and compiles a policy, and does not keep the slice. An error's text is what
// Amazon's answer has after "Invalid parameter: ". The caller bounds the policy's size.
func Compile(policy []byte, scope Scope) (*Policy, error) {
	switch {
	case scope > Body:
		return nil, errors.New("FilterPolicyScope: must be MessageAttributes or MessageBody")
	case !utf8.Valid(policy):
		return nil, invalid("failed to parse JSON: the text is not UTF-8")
	}
	root, err := parse(policy)
	switch {
	case err != nil:
		return nil, invalid("failed to parse JSON: %v", err)
	case root.kind != object:
		return nil, invalid("Filter is not an object")
	case len(root.items) == 0:
		return &Policy{scope: scope}, nil
	}
	c := compiler{scope: scope}
	alternatives, err := c.object(&root, nil, 1)
	if err != nil {
		return nil, err
	}
	p := &Policy{scope: scope}
	for _, a := range alternatives {
		p.alternatives = append(p.alternatives, a.tree())
	}
	return p, nil
}

// refusal is an error in Amazon's wording, which Go's style for error texts does not suit.
type refusal string

func (r refusal) Error() string { return string(r) }

const (
	errComplex refusal = "FilterPolicy: Filter policy is too complex"
	errNested  refusal = "Filter policy scope MessageAttributes does not support nested filter policy"
	errEmpty   refusal = "FilterPolicy: Empty arrays are not allowed"
)

func invalid(format string, args ...any) error {
	return refusal("FilterPolicy: " + fmt.Sprintf(format, args...))
}

type compiler struct {
	scope Scope
	// paths are the distinct keys with values so far.
	paths [][]string
}

// object compiles an object whose keys are at the given level of nesting, below path.
func (c *compiler) object(v *value, path []string, level int) ([]alternative, error) {
	if len(v.items) == 0 {
		return nil, invalid("Empty objects are not allowed")
	}
	all := []alternative{{combinations: 1}}
	for i := range v.items {
		member := &v.items[i]
		if slices.ContainsFunc(v.items[:i], func(other value) bool { return other.name == member.name }) {
			return nil, invalid("%.100q appears twice in one object", member.name)
		}
		choices, err := c.member(member, path, level)
		if err != nil {
			return nil, err
		}
		if combinations(all)*combinations(choices) > maxCombinations {
			return nil, errComplex
		}
		var product []alternative
		for _, a := range all {
			for _, b := range choices {
				product = append(product, alternative{slices.Concat(a.leaves, b.leaves), a.combinations * b.combinations})
			}
		}
		all = product
	}
	return all, nil
}

func (c *compiler) member(v *value, path []string, level int) ([]alternative, error) {
	if isOr(v) {
		return c.or(v, path, level)
	}
	if c.scope == Attributes {
		path = []string{v.name}
	} else {
		path = slices.Concat(path, strings.SplitN(v.name, ".", maxDepth+1))
		if len(path) > maxDepth {
			return nil, invalid("a key can not be nested more than %d levels deep", maxDepth)
		}
	}
	switch {
	case v.kind == object && c.scope == Attributes:
		return nil, errNested
	case v.kind == object:
		return c.object(v, path, level+1)
	case v.kind != array:
		return nil, invalid("%.100q must be an object or an array", v.name)
	}
	if !slices.ContainsFunc(c.paths, func(other []string) bool { return slices.Equal(other, path) }) {
		c.paths = append(c.paths, path)
		if len(c.paths) > maxKeys {
			return nil, invalid("Filter policy can not have more than %d keys", maxKeys)
		}
	}
	cond, err := compileCondition(v.items)
	if err != nil {
		return nil, err
	}
	return []alternative{{[]leaf{{path, cond}}, cond.values * level}}, nil
}

// isOr reports whether a member is the operator "$or". As at Amazon, it is an ordinary key unless
// it has two or more objects, none of which has an operator's name as a key.
func isOr(v *value) bool {
	return v.name == "$or" && v.kind == array && len(v.items) >= 2 && !slices.ContainsFunc(v.items, func(branch value) bool {
		return branch.kind != object || slices.ContainsFunc(branch.items, func(m value) bool { return slices.Contains(operators, m.name) })
	})
}

func (c *compiler) or(v *value, path []string, level int) ([]alternative, error) {
	var all []alternative
	for i := range v.items {
		branch, err := c.object(&v.items[i], path, level)
		if err != nil {
			return nil, err
		}
		all = append(all, branch...)
		if combinations(all) > maxCombinations {
			return nil, errComplex
		}
	}
	return all, nil
}

func combinations(alternatives []alternative) (sum int) {
	for _, a := range alternatives {
		sum += a.combinations
	}
	return sum
}

// tree joins the leaves' paths where they begin alike.
func (a alternative) tree() *key {
	root := &key{}
	for _, l := range a.leaves {
		at := root
		for _, name := range l.path {
			at.tests += l.condition.values
			i := slices.IndexFunc(at.children, func(k *key) bool { return k.name == name })
			if i < 0 {
				i, at.children = len(at.children), append(at.children, &key{name: name})
			}
			at = at.children[i]
		}
		at.conditions = append(at.conditions, l.condition)
	}
	return root
}
