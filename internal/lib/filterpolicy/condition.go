package filterpolicy

import (
	"math"
	"net/netip"
	"slices"
)

// operators are the keys of the objects in a list of values.
var operators = []string{"anything-but", "cidr", "equals-ignore-case", "exists", "numeric", "prefix", "suffix", "wildcard"}

// test reports whether a scalar of a message is acceptable.
type test func(*value) bool

// condition is a key's list of values, of which one must match.
type condition struct {
	exact map[scalar]struct{}
	tests []test
	// absent is set by {"exists": false}.
	absent bool
	// values is the number that counts towards maxCombinations.
	values int
}

func (c *condition) accepts(v *value) bool {
	if _, ok := c.exact[v.scalar()]; ok {
		return true
	}
	return slices.ContainsFunc(c.tests, func(t test) bool { return t(v) })
}

func compileCondition(values []value) (condition, error) {
	c := condition{values: len(values)}
	if len(values) == 0 {
		return c, errEmpty
	}
	for i := range values {
		if c.values > maxCombinations {
			return c, errComplex
		}
		var err error
		switch v := &values[i]; {
		case v.isScalar():
			err = c.addExact(v)
		case v.kind == array:
			err = invalid("Match value must be String, number, true, false, or null")
		case len(v.items) != 1:
			err = invalid("Only one key allowed in match expression")
		default:
			err = c.addOperator(&v.items[0])
		}
		if err != nil {
			return c, err
		}
	}
	return c, nil
}

func (c *condition) addExact(v *value) error {
	if c.exact == nil {
		c.exact = map[scalar]struct{}{}
	}
	c.exact[v.scalar()] = struct{}{}
	return checkRange(v)
}

func checkRange(v *value) error {
	if math.Abs(v.units) > maxNumber*unitsPerOne {
		return invalid("%.100s is not between -%d and %d", v.text, maxNumber, maxNumber)
	}
	return nil
}

// addOperator adds {operand.name: operand}.
func (c *condition) addOperator(operand *value) (err error) {
	var t test
	switch operand.name {
	case "exists":
		if operand.kind != boolean {
			return invalid("exists match pattern must be either true or false.")
		}
		if operand.text == "false" {
			c.absent = true
			return nil
		}
		t = func(v *value) bool { return v.kind != null }
	case "anything-but":
		var excluded condition
		excluded, err = compileExcluded(operand)
		// Exact values cost one look-up together, but each pattern has to be tried.
		c.values += max(len(excluded.tests)-1, 0)
		t = func(v *value) bool { return !excluded.accepts(v) }
	case "numeric":
		t, err = compileNumeric(operand)
	case "cidr":
		t, err = compileCIDR(operand)
	case "prefix", "suffix", "equals-ignore-case", "wildcard":
		t, err = compilePattern(operand.name, operand)
	default:
		err = invalid("Unrecognized match type %.100s", operand.name)
	}
	c.tests = append(c.tests, t)
	return err
}

// compileExcluded compiles the operand of "anything-but".
func compileExcluded(operand *value) (c condition, err error) {
	pattern := ""
	if operand.kind == object && len(operand.items) == 1 {
		operand = &operand.items[0]
		if pattern = operand.name; !slices.Contains([]string{"prefix", "suffix", "equals-ignore-case", "wildcard"}, pattern) {
			return c, invalid("Unsupported anything-but pattern: %.100s", pattern)
		}
	}
	values := operand.items
	switch {
	case operand.kind == text || operand.kind == number:
		values = []value{*operand}
	case operand.kind != array:
		return c, invalid("Value of anything-but must be an array or single string/number value.")
	case len(values) == 0:
		return c, errEmpty
	}
	for i := 0; i < len(values) && err == nil; i++ {
		switch v := &values[i]; {
		case v.kind != text && v.kind != number:
			err = invalid("Inside anything but list, start|null|boolean is not supported.")
		case pattern == "":
			err = c.addExact(v)
		default:
			var t test
			t, err = compilePattern(pattern, v)
			c.tests = append(c.tests, t)
		}
	}
	return c, err
}

// compileNumeric compiles [operator, number], or a lower bound followed by an upper bound.
func compileNumeric(operand *value) (test, error) {
	if operand.kind != array {
		return nil, invalid("Value of numeric must be an array.")
	}
	terms := operand.items
	if len(terms) == 0 {
		return nil, invalid("Invalid member in numeric match: ]")
	}
	if terms[0].kind != text {
		return nil, invalid("Invalid member in numeric match: %.100s", terms[0].token())
	}
	first := terms[0].text
	low, high, err := bounds(terms)
	switch {
	case err != nil:
		return nil, err
	case len(terms) == 2:
	case first != ">" && first != ">=":
		return nil, invalid("Too many elements in numeric expression")
	case terms[2].kind != text:
		return nil, invalid("Bad value in numeric range: %.100s", terms[2].token())
	case terms[2].text != "<" && terms[2].text != "<=":
		return nil, invalid("Bad numeric range operator: %.100s", terms[2].text)
	default:
		if _, high, err = bounds(terms[2:]); err != nil {
			return nil, err
		}
		if len(terms) > 4 {
			return nil, invalid("Too many terms in numeric range expression")
		}
		if terms[1].units >= terms[3].units {
			return nil, invalid("Bottom must be less than top")
		}
	}
	return func(v *value) bool { return v.kind == number && low <= v.units && v.units <= high }, nil
}

// bounds returns the closed interval, in units, of the operator and number that begin terms.
func bounds(terms []value) (low, high float64, err error) {
	operator := terms[0].text
	if !slices.Contains([]string{"=", "<", "<=", ">", ">="}, operator) {
		return 0, 0, invalid("Unrecognized numeric range operator: %.100s", operator)
	}
	if len(terms) < 2 || terms[1].kind != number {
		if operator == "=" {
			operator = "equals"
		}
		return 0, 0, invalid("Value of %s must be numeric", operator)
	}
	low, high = terms[1].units, terms[1].units
	switch operator {
	case "<":
		low, high = math.Inf(-1), high-1
	case "<=":
		low = math.Inf(-1)
	case ">":
		low, high = low+1, math.Inf(1)
	case ">=":
		high = math.Inf(1)
	}
	return low, high, checkRange(&terms[1])
}

func compileCIDR(operand *value) (test, error) {
	if operand.kind != text {
		return nil, invalid("cidr match pattern must be a string")
	}
	network, err := netip.ParsePrefix(operand.text)
	if err != nil {
		return nil, invalid("Malformed CIDR %.100q: it must be an IP address, a '/' and a number of bits", operand.text)
	}
	return func(v *value) bool {
		address, err := netip.ParseAddr(v.text)
		return err == nil && network.Contains(address)
	}, nil
}
