package filterpolicy

import "strings"

// compilePattern compiles one of the operators that apply to strings.
func compilePattern(operator string, operand *value) (test, error) {
	if operand.kind != text {
		return nil, invalid("%s match pattern must be a string", operator)
	}
	matches, pattern := strings.EqualFold, operand.text
	switch operator {
	case "prefix":
		matches = strings.HasPrefix
	case "suffix":
		matches = strings.HasSuffix
	case "wildcard":
		parts, err := splitWildcard(pattern)
		return func(v *value) bool { return v.kind == text && matchesWildcard(v.text, parts) }, err
	}
	return func(v *value) bool { return v.kind == text && matches(v.text, pattern) }, nil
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
