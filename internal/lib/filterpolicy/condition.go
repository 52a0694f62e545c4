package filterpolicy

import (
	"math"
	"net/netip"
	"slices"
)

// operators are the keys of the objects in a list of values.
var operators = []string{"anything-but", "cidr", "equals-ignore-case", "exists", "numeric", "prefix", "suffix", "wildcard"}

// test is one value in a key's list.
type test struct {
	accepts func(*value) bool
	// Each of the regions, of which there is at least one, contains all accepted scalars. If tight is
	// set, the first one contains no others.
	regions []region
	tight   bool
	// A call of accepts takes 1 + extraSteps steps, each of which reads at most reads bytes.
	extraSteps, reads int
}

// run reports whether the budget covers the test and the test accepts a scalar.
func (t *test) run(b *budget, v *value) bool {
	steps := 1 + t.extraSteps
	return b.spend(steps, steps*min(t.reads, len(v.text))) && t.accepts(v)
}

// condition is a key's list of values, of which one must match.
type condition struct {
	tests []test
	// absent is set by {"exists": false}.
	absent bool
	// values is the number that counts towards maxCombinations.
	values int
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
	want := v.scalar()
	c.tests = append(c.tests, test{
		accepts: func(v *value) bool { return v.scalar() == want },
		regions: []region{byValue.between(want, want)}, reads: len(want.text),
	})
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
		t.accepts = func(v *value) bool { return v.kind != null }
		t.regions = []region{byValue.outside([]span{{"", byValue.sortKey(scalar{kind: boolean})}})}
	case "anything-but":
		t, err = compileExcluded(operand)
		// Exact values cost one look-up together, but each pattern has to be tried.
		c.values += t.extraSteps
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
func compileExcluded(operand *value) (t test, err error) {
	pattern := ""
	if operand.kind == object && len(operand.items) == 1 {
		operand = &operand.items[0]
		pattern = operand.name
		if !slices.Contains([]string{"prefix", "suffix", "equals-ignore-case", "wildcard"}, pattern) {
			return t, invalid("Unsupported anything-but pattern: %.100s", pattern)
		}
	}
	values := operand.items
	switch {
	case operand.kind == text || operand.kind == number:
		values = []value{*operand}
	case operand.kind != array:
		return t, invalid("Value of anything-but must be an array or single string/number value.")
	case len(values) == 0:
		return t, errEmpty
	}
	var patterns []test
	for i := 0; i < len(values) && err == nil; i++ {
		switch v := &values[i]; {
		case v.kind != text && v.kind != number:
			err = invalid("Inside anything but list, start|null|boolean is not supported.")
		case pattern == "":
			err = checkRange(v)
		default:
			t, err = compilePattern(pattern, v)
			patterns = append(patterns, t)
		}
	}
	switch {
	case err != nil:
		return t, err
	case pattern == "":
		return excludeValues(values), nil
	}
	return excludePatterns(patterns), nil
}

// excludeValues needs no narrow region: among distinct scalars, it rejects at most len(values).
func excludeValues(values []value) test {
	excluded, longest := make(map[scalar]bool, len(values)), 0
	for i := range values {
		excluded[values[i].scalar()], longest = true, max(longest, len(values[i].text))
	}
	return test{
		accepts: func(v *value) bool { return v.kind == text && len(v.text) > longest || !excluded[v.scalar()] },
		regions: []region{everything}, reads: longest,
	}
}

func excludePatterns(patterns []test) test {
	t := test{extraSteps: len(patterns) - 1, accepts: func(v *value) bool {
		return !slices.ContainsFunc(patterns, func(p test) bool { return p.accepts(v) })
	}}
	var excluded [numOrders][]span
	for _, p := range patterns {
		t.reads = max(t.reads, p.reads)
		if r := p.regions[0]; p.tight {
			excluded[r.order] = append(excluded[r.order], r.spans...)
		}
	}
	for o := range numOrders {
		if excluded[o] != nil {
			t.regions = append(t.regions, o.outside(excluded[o]))
		}
	}
	if t.regions == nil {
		t.regions = []region{everything}
	}
	return t
}

// compileNumeric compiles [operator, number], or a lower bound followed by an upper bound.
func compileNumeric(operand *value) (test, error) {
	if operand.kind != array {
		return test{}, invalid("Value of numeric must be an array.")
	}
	terms := operand.items
	if len(terms) == 0 {
		return test{}, invalid("Invalid member in numeric match: ]")
	}
	if terms[0].kind != text {
		return test{}, invalid("Invalid member in numeric match: %.100s", terms[0].token())
	}
	first := terms[0].text
	low, high, err := bounds(terms)
	switch {
	case err != nil:
		return test{}, err
	case len(terms) == 2:
	case first != ">" && first != ">=":
		return test{}, invalid("Too many elements in numeric expression")
	case terms[2].kind != text:
		return test{}, invalid("Bad value in numeric range: %.100s", terms[2].token())
	case terms[2].text != "<" && terms[2].text != "<=":
		return test{}, invalid("Bad numeric range operator: %.100s", terms[2].text)
	default:
		if _, high, err = bounds(terms[2:]); err != nil {
			return test{}, err
		}
		if len(terms) > 4 {
			return test{}, invalid("Too many terms in numeric range expression")
		}
		if terms[1].units >= terms[3].units {
			return test{}, invalid("Bottom must be less than top")
		}
	}
	return test{
		accepts: func(v *value) bool { return v.kind == number && low <= v.units && v.units <= high },
		regions: []region{byValue.between(scalar{kind: number, units: low}, scalar{kind: number, units: high})},
	}, nil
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
		return test{}, invalid("cidr match pattern must be a string")
	}
	network, err := netip.ParsePrefix(operand.text)
	if err != nil {
		return test{}, invalid("Malformed CIDR %.100q: it must be an IP address, a '/' and a number of bits", operand.text)
	}
	return test{
		accepts: func(v *value) bool { return network.Contains(parseAddress(v.text)) },
		regions: []region{addressesIn(network)}, extraSteps: stepsToParse,
	}, nil
}
