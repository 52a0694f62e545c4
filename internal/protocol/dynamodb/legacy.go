package dynamodb

import (
	"bytes"
	"slices"
	"strings"
)

// The legacy condition parameters, which KCL 1 and 2 use instead of expressions: Expected,
// ScanFilter, QueryFilter and KeyConditions.

// operator is a ComparisonOperator.
type operator struct {
	// min and max bound the number of operands.
	min, max int
	// types are those that an operand may have, nil for any.
	types []string
	// holds compares an attribute's value v with the operands. v is nil if the row lacks the
	// attribute.
	holds func(v *value, operands []*value) bool
}

var scalars = []string{"S", "N", "B"}

var operators = map[string]operator{
	"EQ":           binary(nil, comparators["="]),
	"NE":           binary(nil, comparators["<>"]),
	"LT":           binary(scalars, comparators["<"]),
	"LE":           binary(scalars, comparators["<="]),
	"GT":           binary(scalars, comparators[">"]),
	"GE":           binary(scalars, comparators[">="]),
	"BEGINS_WITH":  binary([]string{"S", "B"}, beginsWith),
	"CONTAINS":     binary(scalars, contains),
	"NOT_CONTAINS": binary(scalars, func(v, part *value) bool { return v != nil && !contains(v, part) }),
	"NULL":         {holds: func(v *value, _ []*value) bool { return v == nil }},
	"NOT_NULL":     {holds: func(v *value, _ []*value) bool { return v != nil }},
	"BETWEEN":      {2, 2, scalars, func(v *value, bounds []*value) bool { return between(v, bounds[0], bounds[1]) }},
	"IN": {1, maxOperands, scalars, func(v *value, list []*value) bool {
		return slices.ContainsFunc(list, func(x *value) bool { return equal(v, x) })
	}},
}

func binary(types []string, compare func(v, operand *value) bool) operator {
	return operator{1, 1, types, func(v *value, operands []*value) bool { return compare(v, operands[0]) }}
}

func between(v, low, high *value) bool {
	return comparators[">="](v, low) && comparators["<="](v, high)
}

// contains reports whether the second value is a substring of v, or an element of v if v is a
// set or a list.
func contains(v, part *value) bool {
	switch v.kind() + " " + part.kind() {
	case "S S":
		return strings.Contains(*v.S, *part.S)
	case "B B":
		return bytes.Contains(v.B, part.B)
	case "SS S":
		return slices.Contains(v.SS, *part.S)
	case "NS N":
		return slices.Contains(v.NS, *part.N)
	case "BS B":
		return slices.ContainsFunc(v.BS, func(b []byte) bool { return bytes.Equal(b, part.B) })
	}
	return v != nil && slices.ContainsFunc(v.L, func(x *value) bool { return equal(x, part) })
}

// comparison is the condition on one attribute.
type comparison struct {
	ComparisonOperator string
	AttributeValueList []*value
}

// check normalizes the operands, and returns the operator if they suit it.
func (c *comparison) check() (operator, error) {
	op, known := operators[c.ComparisonOperator]
	operands := c.AttributeValueList
	switch {
	case !known:
		return op, errValidation.Say("ComparisonOperator %.40q is not valid.", c.ComparisonOperator)
	case len(operands) < op.min || len(operands) > op.max:
		return op, invalidParameter("Invalid number of argument(s) for the %s ComparisonOperator", c.ComparisonOperator)
	}
	for _, v := range operands {
		switch err := v.normalize(0); {
		case err != nil:
			return op, err
		case op.types != nil && !slices.Contains(op.types, v.kind()):
			return op, invalidParameter("ComparisonOperator %s is not valid for %s AttributeValue type", c.ComparisonOperator, v.kind())
		case v.kind() != operands[0].kind():
			return op, invalidParameter("AttributeValues inside AttributeValueList must be of same type")
		}
	}
	if c.ComparisonOperator == "BETWEEN" && comparators[">"](operands[0], operands[1]) {
		return op, errValidation.Say("The BETWEEN condition was provided a range where the lower bound is greater than the upper bound")
	}
	return op, nil
}

func invalidParameter(format string, args ...any) error {
	return errValidation.Say("One or more parameter values were invalid: "+format, args...)
}

// comparisons maps attribute names to their conditions.
type comparisons map[string]comparison

// condition joins the comparisons with a ConditionalOperator, by default AND.
func (all comparisons) condition(join string) (condition, error) {
	if join != "" && join != "AND" && join != "OR" {
		return nil, errValidation.Say("ConditionalOperator must be AND or OR.")
	}
	var parts []condition
	for name, c := range all {
		op, err := c.check()
		if err != nil {
			return nil, err
		}
		parts = append(parts, func(r row) bool { return op.holds(r[name], c.AttributeValueList) })
	}
	if join == "OR" && len(parts) > 0 {
		return func(r row) bool { return slices.ContainsFunc(parts, func(c condition) bool { return c(r) }) }, nil
	}
	return func(r row) bool { return !slices.ContainsFunc(parts, func(c condition) bool { return !c(r) }) }, nil
}

// either compiles a request's condition, which is given either as an expression or in the
// legacy form, but not both.
func (ph *placeholders) either(expression string, legacy comparisons, join string) (condition, error) {
	switch {
	case expression == "":
		return legacy.condition(join)
	case len(legacy) > 0 || join != "":
		return nil, errValidation.Say("Can not use both expression and non-expression parameters in the same request.")
	}
	return ph.conditionOf(expression)
}

// expectation is a member of Expected. Value is short for a list of one operand, and
// implies the operator EQ. Exists set to false is short for the operator NULL.
type expectation struct {
	comparison
	Value  *value
	Exists *bool
}

type expectations map[string]expectation

// comparisons expands the short forms.
func (all expectations) comparisons() (comparisons, error) {
	expanded := comparisons{}
	for name, e := range all {
		switch exists := e.Exists == nil || *e.Exists; {
		case e.Value != nil && e.AttributeValueList != nil:
			return nil, invalidParameter("Value and AttributeValueList cannot be used together for Attribute: %s", name)
		case e.ComparisonOperator != "" && e.Exists != nil:
			return nil, invalidParameter("Exists and ComparisonOperator cannot be used together for Attribute: %s", name)
		case e.ComparisonOperator != "":
		case e.AttributeValueList != nil:
			return nil, invalidParameter("AttributeValueList can only be used with a ComparisonOperator for Attribute: %s", name)
		case exists != (e.Value != nil):
			return nil, invalidParameter("Expected must have either a Value or Exists set to false for Attribute: %s", name)
		case exists:
			e.ComparisonOperator = "EQ"
		default:
			e.ComparisonOperator = "NULL"
		}
		if e.Value != nil {
			e.AttributeValueList = []*value{e.Value}
		}
		expanded[name] = e.comparison
	}
	return expanded, nil
}
