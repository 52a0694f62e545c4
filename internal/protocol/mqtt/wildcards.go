package mqtt

import "strings"

// wildcardIndex finds the filters with wildcards that match a topic, at a cost that does not grow with the others.
// It is a tree of their levels in one map, which counts the filters that continue after each prefix, such as "a/+/".
type wildcardIndex map[string]int

// count adds a filter with n = 1, and removes it with n = -1.
func (x wildcardIndex) count(filter string, n int) {
	if x == nil || !hasWildcard(filter) {
		return
	}
	for i := range len(filter) {
		if filter[i] != '/' {
			continue
		}
		prefix := filter[:i+1]
		x[prefix] += n
		if x[prefix] == 0 {
			delete(x, prefix)
		}
	}
}

// candidates calls visit with filters that match a topic, among them all that were added, and all that have one
// level. The bytes are valid during the call.
func (x wildcardIndex) candidates(topic string, visit func(filter []byte)) {
	var buffer [maxTopic + len("/#")]byte
	if strings.HasPrefix(topic, "$") { // a leading wildcard does not match it
		level, _, _ := strings.Cut(topic, "/")
		x.follow(append(buffer[:0], level...), topic[len(level):], visit)
		return
	}
	x.branch(buffer[:0], topic, visit)
}

// branch tries the three ways in which a filter that starts with prefix can match the first of the remaining levels.
func (x wildcardIndex) branch(prefix []byte, levels string, visit func([]byte)) {
	level, _, _ := strings.Cut(levels, "/")
	x.follow(append(prefix, level...), levels[len(level):], visit)
	x.follow(append(prefix, '+'), levels[len(level):], visit)
	visit(append(prefix, '#'))
}

// follow continues after a matched level. rest is empty, or starts with a slash.
func (x wildcardIndex) follow(matched []byte, rest string, visit func([]byte)) {
	if rest == "" {
		visit(matched)
		visit(append(matched, "/#"...))
	} else if prefix := append(matched, '/'); x[string(prefix)] > 0 {
		x.branch(prefix, rest[1:], visit)
	}
}
