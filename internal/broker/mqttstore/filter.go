package mqttstore

import "strings"

// Matches reports whether a valid topic filter matches a topic. A leading wildcard does not match a topic that starts
// with $. It does not allocate.
func Matches(filter, topic string) bool {
	if hidden(filter, topic) {
		return false
	}
	for {
		want, filterRest, filterContinues := strings.Cut(filter, "/")
		level, topicRest, topicContinues := strings.Cut(topic, "/")
		switch {
		case want == "#":
			return true
		case want != "+" && want != level:
			return false
		case !filterContinues:
			return !topicContinues
		case !topicContinues:
			return filterRest == "#"
		}
		filter, topic = filterRest, topicRest
	}
}

func hidden(filter, topic string) bool {
	return strings.HasPrefix(topic, "$") && (strings.HasPrefix(filter, "+") || strings.HasPrefix(filter, "#"))
}

// skip returns where a search continues after a topic that the filter does not match: a greater name, such that no
// topic in between matches. It returns "" if no greater topic matches.
func skip(filter, topic string) string {
	if hidden(filter, topic) {
		return string('$' + 1)
	}
	rest := topic
	for want := range strings.SplitSeq(filter, "/") {
		parent := topic[:len(topic)-len(rest)]
		level, below, continues := strings.Cut(rest, "/")
		switch matches := want == "+" || want == level; {
		case matches && continues:
			rest = below
		case matches:
			return successor(topic)
		case rest < want:
			return parent + want
		case rest < want+"/":
			return parent + want + "/"
		default:
			return pastChildren(parent)
		}
	}
	return pastChildren(topic[:len(topic)-len(rest)])
}

// successor returns the least name that is greater than the given one.
func successor(name string) string { return name + "\x00" }

// pastChildren returns the least name after all that start with parent, which ends with a slash. For "" it returns "".
func pastChildren(parent string) string {
	if parent == "" {
		return ""
	}
	return parent[:len(parent)-1] + string('/'+1)
}
