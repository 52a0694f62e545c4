package mqtt

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
)

func TestTheIndexFindsExactlyTheMatchingFilters(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	name := func(levels ...string) string {
		parts := make([]string, 1+random.IntN(4))
		for i := range parts {
			parts[i] = levels[random.IntN(len(levels))]
		}
		return strings.Join(parts, "/")
	}
	index, filters := wildcardIndex{}, map[string]bool{}
	for range 5000 {
		filter := name("a", "$b", "", "+", "#")
		if _, _, err := (mapping{}).parseFilter([]byte(filter)); err == nil && hasWildcard(filter) {
			if filters[filter] {
				delete(filters, filter)
				index.count(filter, -1)
			} else {
				filters[filter] = true
				index.count(filter, 1)
			}
		}
		topic, got := name("a", "$b", "", "c"), []string(nil)
		index.candidates(topic, func(filter []byte) {
			if filters[string(filter)] {
				got = append(got, string(filter))
			}
		})
		slices.Sort(got)
		want := slices.DeleteFunc(slices.Sorted(maps.Keys(filters)), func(f string) bool { return !mqttstore.Matches(f, topic) })
		if !slices.Equal(got, want) {
			t.Fatalf("%q matches %q, want %q", topic, got, want)
		}
	}
}

func TestOtherFiltersAreNotVisited(t *testing.T) {
	index, visits := wildcardIndex{}, 0
	for i := range 3000 {
		index.count(fmt.Sprint("home/", i, "/+"), 1)
	}
	index.candidates("home/7/state", func([]byte) { visits++ })
	if visits > 10 {
		t.Errorf("%d filters were tried", visits)
	}
}
