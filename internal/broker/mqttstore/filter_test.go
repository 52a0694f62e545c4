package mqttstore

import (
	"slices"
	"strings"
	"testing"
)

func TestMatches(t *testing.T) {
	for filter, topics := range map[string][2]string{
		"a/#":   {"a a/ a/b/c", "ab b/a"},
		"a/+":   {"a/ a/b a/$", "a a/b/c"},
		"+/+":   {"/ /a a/b", "a $SYS/a"},
		"#":     {"a / a/$", "$ $SYS/a"},
		"$S/#":  {"$S $S/a", "S"},
		"a/+/#": {"a/b a/b/c", "a"},
		"a/b":   {"a/b", "a a/b/ A/b"},
	} {
		for i, want := range []bool{true, false} {
			for topic := range strings.FieldsSeq(topics[i]) {
				if Matches(filter, topic) != want {
					t.Errorf("%q matches %q: want %t", filter, topic, want)
				}
			}
		}
	}
}

// names returns all sorted names of one to three of the given levels.
func names(levels ...string) (all []string) {
	for _, a := range levels {
		all = append(all, a)
		for _, b := range levels {
			all = append(all, a+"/"+b)
			for _, c := range levels {
				all = append(all, a+"/"+b+"/"+c)
			}
		}
	}
	slices.Sort(all)
	return all[1:] // without ""
}

func TestSkipPassesNoMatch(t *testing.T) {
	topics := names("", "a", "a-", "a0", "b", "$", "!")
	for _, filter := range names("", "a", "a-", "$", "+", "#") {
		if strings.Contains(filter, "#/") {
			continue
		}
		nextMatch := ""
		for _, topic := range slices.Backward(topics) {
			if Matches(filter, topic) {
				nextMatch = topic
			} else if to := skip(filter, topic); to != "" && to <= topic || nextMatch != "" && (to == "" || to > nextMatch) {
				t.Fatalf("%q skips from %q to %q, and the next match is %q", filter, topic, to, nextMatch)
			}
		}
	}
}
