package redis

import (
	"slices"
	"strconv"
	"strings"
	"testing"
)

// A pipeline of XADDs races with another client's DEL. Every XADD succeeds, and the stream ends with
// the entries that came after the last DEL, in their order.
func TestAddWhileDeleted(t *testing.T) {
	t.Parallel()
	address, _ := serve(t)
	adder, deleter := dial(t, address), dial(t, address)
	const rounds, adds = 60, 12
	for round := range rounds {
		var sent []string
		adder.do("XADD", "s", "*", "n", "old")
		for i := range adds {
			if i == round%adds {
				deleter.send("DEL", "s")
			}
			sent = append(sent, "v"+strconv.Itoa(i))
			adder.send("XADD", "s", "MAXLEN", strconv.Itoa(100+i%2), "*", "n", sent[i]) // differing trims split the batch
		}
		for range adds {
			if reply := adder.answer(); strings.HasPrefix(reply[0], "-") {
				t.Fatalf("round %d: XADD answers %q", round, reply)
			}
		}
		if reply := deleter.answer(); reply[0] != ":1" {
			t.Fatalf("round %d: DEL answers %q", round, reply)
		}
		kept := slices.DeleteFunc(strings.Fields(adder.do("XRANGE", "s", "-", "+")), func(word string) bool {
			return !strings.Contains(word, "v") && !strings.Contains(word, "old")
		})
		if len(kept) > adds || !slices.EqualFunc(kept, sent[adds-len(kept):], strings.HasSuffix) {
			t.Fatalf("round %d: the stream has %q, want the end of %q", round, kept, sent)
		}
	}
}

// Of two clients that delete one stream at the same time, only one has deleted it.
func TestConcurrentDeletesCountOnce(t *testing.T) {
	t.Parallel()
	address, _ := serve(t)
	a, b := dial(t, address), dial(t, address)
	for range 20 {
		a.do("XADD", "s", "*", "n", "1")
		a.send("DEL", "s")
		b.send("DEL", "s")
		if got := a.answer()[0] + b.answer()[0]; got != ":1:0" && got != ":0:1" {
			t.Fatalf("the answers are %q", got)
		}
	}
}

func TestCreateGroupWhileDeleted(t *testing.T) {
	t.Parallel()
	address, _ := serve(t)
	creator, deleter := dial(t, address), dial(t, address)
	for round := range 200 {
		deleter.send("DEL", "s")
		for i := range 4 {
			creator.expect("+OK", "XGROUP", "CREATE", "s", strconv.Itoa(4*round+i), "0", "MKSTREAM")
		}
		deleter.answer()
	}
}
