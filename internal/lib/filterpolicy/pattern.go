package filterpolicy

import (
	"math"
	"strings"
)

// compilePattern compiles one of the operators that apply to strings.
func compilePattern(operator string, operand *value) (test, error) {
	if operand.kind != text {
		return test{}, invalid("%s match pattern must be a string", operator)
	}
	matches, pattern := strings.EqualFold, operand.text
	var r region
	switch operator {
	case "prefix":
		matches, r = strings.HasPrefix, byValue.extending(pattern)
	case "suffix":
		matches, r = strings.HasSuffix, bySuffix.extending(pattern)
	case "wildcard":
		return compileWildcard(pattern)
	default:
		r = byFolding.between(operand.scalar(), operand.scalar())
	}
	return test{
		accepts: func(v *value) bool { return v.kind == text && matches(v.text, pattern) },
		regions: []region{r}, tight: true, reads: len(pattern),
	}, nil
}

func compileWildcard(pattern string) (test, error) {
	parts, err := splitWildcard(pattern)
	if err != nil {
		return test{}, err
	}
	t := test{accepts: func(v *value) bool { return v.kind == text && matchesWildcard(v.text, parts) }, reads: len(pattern)}
	prefix, suffix := parts[0], parts[len(parts)-1]
	if prefix != "" || suffix == "" {
		t.regions = append(t.regions, byValue.extending(prefix))
	}
	if suffix != "" {
		t.regions = append(t.regions, bySuffix.extending(suffix))
	}
	t.tight = len(parts) == 2 && len(t.regions) == 1
	if len(parts) > 2 {
		t.reads = math.MaxInt
	}
	return t, nil
}

// splitWildcard returns the literal texts around a pattern's stars. A backslash escapes a star
// or a backslash.
func splitWildcard(pattern string) ([]string, error) {
	var parts []string
	var part []byte
	for i := 0; i < len(pattern); i++ {
		switch c := pattern[i]; {
		case c == '\\' && (i+1 == len(pattern) || pattern[i+1] != '*' && pattern[i+1] != '\\'):
			return nil, invalid("Invalid escape character at pos %d", i)
		case c == '\\':
			i++
			part = append(part, pattern[i])
		case c != '*':
			part = append(part, c)
		case len(parts) > 0 && len(part) == 0:
			return nil, invalid("Consecutive wildcard characters at pos %d", i-1)
		case len(parts) == maxWildcards:
			return nil, invalid("Wildcard complexity too high: pattern exceeds maximum allowed wildcards")
		default:
			parts, part = append(parts, string(part)), part[:0]
		}
	}
	return append(parts, string(part)), nil
}

// matchesWildcard needs no backtracking: the leftmost place of each part leaves the most room
// for the parts after it.
func matchesWildcard(s string, parts []string) bool {
	last := len(parts) - 1
	s, ok := strings.CutPrefix(s, parts[0])
	if last == 0 {
		return ok && s == ""
	}
	for i := 1; i < last && ok; i++ {
		_, s, ok = strings.Cut(s, parts[i])
	}
	return ok && strings.HasSuffix(s, parts[last])
}
