package nexmark

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestEventsRepeatAndReferToEarlierOnes(t *testing.T) {
	all := [kinds]bool{true, true, true}
	g, again := newGenerator(warmupStart, warmupIDs), newGenerator(warmupStart, warmupIDs)
	known := [kinds]map[int64]bool{{}, {}, {}}
	var counts [kinds]int
	for range 200 * cycle {
		e := g.next(all)
		if other := again.next(all); !bytes.Equal(e.value, other.value) {
			t.Fatalf("two generators created %s and %s", e.value, other.value)
		}
		var v struct{ Auction, Bidder, Seller int64 }
		if err := json.Unmarshal(e.value, &v); err != nil {
			t.Fatalf("%s: %v", e.value, err)
		}
		if e.kind == auctions && !known[persons][v.Seller] || e.kind == bids && (!known[persons][v.Bidder] || !known[auctions][v.Auction]) {
			t.Fatalf("%s refers to an unknown person or auction", e.value)
		}
		known[e.kind][e.key] = true
		counts[e.kind]++
	}
	if want := [kinds]int{200, 600, 9200}; counts != want {
		t.Errorf("got %v persons, auctions and bids, want %v", counts, want)
	}
}

func TestEveryQueryHasItsStatements(t *testing.T) {
	for _, q := range slices.Concat(Stateless, Stateful) {
		for _, file := range []string{"polylog.sql", "flink.sql"} {
			if n := strings.Count(script(file, q.ID), " results "); n == 0 || n > 2 {
				t.Errorf("%s names the results of %s %d times", file, q.ID, n)
			}
		}
	}
}

// TestCompare writes each table as records "key value", where "-" is null.
func TestCompare(t *testing.T) {
	table := func(lines ...string) Output {
		var records []*kgo.Record
		for _, line := range lines {
			var parts [2][]byte
			for i, word := range strings.Fields(line) {
				if word != "-" {
					parts[i] = []byte(word)
				}
			}
			records = append(records, &kgo.Record{Key: parts[0], Value: parts[1]})
		}
		output := Output{}
		for _, r := range finalRows(records) {
			output[canonical(r.Value)]++
		}
		return output
	}
	want := table(`- {"n":10,"s":"1.0"}`, `- {"n":2.5}`)
	for name, c := range map[string]struct {
		got   Output
		equal bool
	}{
		"order, case and scale": {table(`- {"N":2.500}`, `- {"S":"1.0","N":10.00}`), true},
		"updates and deletions": {table(`a {"n":1}`, `b {"n":3}`, `a {"n":2.5}`, `b -`, `c {"n":10,"s":"1.0"}`), true},
		"a repeated row":        {table(`- {"n":10,"s":"1.0"}`, `- {"n":2.5}`, `- {"n":2.5}`), false},
		"a missing row":         {table(`- {"n":2.5}`), false},
		"another integer":       {table(`- {"n":1,"s":"1.0"}`, `- {"n":2.5}`), false},
		"another text":          {table(`- {"n":10,"s":"1"}`, `- {"n":2.5}`), false},
	} {
		if err := c.got.Compare("a", want, "b"); (err == nil) != c.equal {
			t.Errorf("%s: the difference is %v", name, err)
		}
	}
}
