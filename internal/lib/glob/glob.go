// Package glob matches names against the patterns of Redis' KEYS and PSUBSCRIBE.
package glob

// Text is a pattern or a name, which may have any bytes.
type Text interface{ ~string | ~[]byte }

// Match reports whether a name matches a pattern, with *, ?, [a-z], [^a-z] and \ as in
// Redis' stringmatchlen. It takes O(len(pattern) * len(name)) time.
func Match[P, N Text](pattern P, name N) bool {
	p, n := 0, 0
	star, from := -1, 0 // index of the last *, and the end of its match in name
	for n < len(name) {
		if p < len(pattern) && pattern[p] == '*' {
			star, from = p, n
			p++
			continue
		}
		if p < len(pattern) {
			if end, ok := matchOne(pattern, p, name[n]); ok {
				p, n = end, n+1
				continue
			}
		}
		if star < 0 {
			return false
		}
		from++
		p, n = star+1, from
	}
	for p < len(pattern) && pattern[p] == '*' {
		p++
	}
	return p == len(pattern)
}

// matchOne reports whether the pattern element at p matches c, and returns the element's end.
func matchOne[P Text](pattern P, p int, c byte) (end int, ok bool) {
	switch pattern[p] {
	case '?':
		return p + 1, true
	case '[':
		return matchClass(pattern, p+1, c)
	case '\\':
		if p+1 < len(pattern) {
			p++
		}
	}
	return p + 1, pattern[p] == c
}

// matchClass is matchOne for a class whose first character is at p.
func matchClass[P Text](pattern P, p int, c byte) (end int, ok bool) {
	not := p < len(pattern) && pattern[p] == '^'
	if not {
		p++
	}
	found := false
	for ; p < len(pattern) && pattern[p] != ']'; p++ {
		switch {
		case pattern[p] == '\\' && p+1 < len(pattern):
			p++
			found = found || pattern[p] == c
		case p+2 < len(pattern) && pattern[p+1] == '-':
			low, high := min(pattern[p], pattern[p+2]), max(pattern[p], pattern[p+2])
			p += 2
			found = found || low <= c && c <= high
		default:
			found = found || pattern[p] == c
		}
	}
	return min(p+1, len(pattern)), found != not
}
