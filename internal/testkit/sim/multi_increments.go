package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// keyKind is a way to record a transaction in a key. In its commands, KEY stands for the key and NUMBER for the
// transaction's number.
type keyKind struct {
	name, write, read string
	// lists is set if the key has the numbers of all its transactions, and latest if it has only the last one's.
	// Otherwise it has their count.
	lists, latest bool
}

// keyKinds has the stream twice, to draw it more often. The first key of a client is not of the last kind.
var keyKinds = []keyKind{
	{name: "stream", write: "XADD KEY * value NUMBER", read: "XRANGE KEY - +", lists: true},
	{name: "stream", write: "XADD KEY * value NUMBER", read: "XRANGE KEY - +", lists: true},
	{name: "members", write: "ZADD KEY NUMBER NUMBER", read: "ZRANGE KEY 0 -1 WITHSCORES", lists: true},
	{name: "counter", write: "INCR KEY", read: "GET KEY"},
	{name: "score", write: "ZINCRBY KEY 1 member", read: "ZSCORE KEY member"},
	{name: "string", write: "SET KEY NUMBER", read: "GET KEY", latest: true},
}

// fate is what a client knows of a transaction.
type fate uint8

const (
	inDoubt fate = iota
	acknowledged
	discarded
)

func fateOf(exec reply) fate {
	switch {
	case exec.succeeded():
		return acknowledged
	case strings.HasPrefix(exec.text, "EXECABORT"):
		return discarded
	}
	return inDoubt
}

// incrementer records each transaction in several keys of its own. At rest all keys must have the same transactions,
// each once, among them all that were acknowledged.
type incrementer struct {
	redisClient
	name string
	keys []keyKind
	// fates has those of the transactions that are checked. Their numbers start at 1.
	fates []fate
}

func newIncrementer(w *world, name string) *incrementer {
	c := &incrementer{redisClient: redisClient{w: w}, name: name, keys: []keyKind{keyKinds[w.clients.IntN(len(keyKinds)-1)]}}
	for range 1 + w.clients.IntN(4) {
		c.keys = append(c.keys, keyKinds[w.clients.IntN(len(keyKinds))])
	}
	return c
}

// withManyStrings adds so many counters and strings that the server overlaps their writes.
func (c *incrementer) withManyStrings() *incrementer {
	c.keys = c.keys[:1]
	for _, k := range keyKinds {
		if strings.HasPrefix(k.read, "GET") {
			c.keys = append(c.keys, slices.Repeat([]keyKind{k}, 7)...)
		}
	}
	return c
}

func (c *incrementer) key(i int) string { return fmt.Sprintf("%s.%s-%d", c.name, c.keys[i].name, i) }

func (c *incrementer) step(next func()) {
	number := 0
	c.transact(func(*redisConn) (commands []string) {
		c.fates = append(c.fates, inDoubt)
		number = len(c.fates)
		for _, i := range c.w.clients.Perm(len(c.keys)) {
			commands = append(commands, strings.NewReplacer("KEY", c.key(i), "NUMBER", strconv.Itoa(number)).Replace(c.keys[i].write))
		}
		return commands
	}, func(exec reply) {
		if number > 0 {
			c.fates[number-1] = fateOf(exec)
			c.w.multi.count(c.name, number, exec)
		}
		next()
	})
}

func (c *incrementer) audit() (commands []string, check func([]reply)) {
	for i, k := range c.keys {
		commands = append(commands, strings.Replace(k.read, "KEY", c.key(i), 1))
	}
	return commands, c.check
}

func (c *incrementer) check(replies []reply) {
	var applied []int // in the first key that lists them
	lister := slices.IndexFunc(c.keys, func(k keyKind) bool { return k.lists })
	counts := make([]int, len(c.keys))
	for i, k := range c.keys {
		counts[i] = replies[i].number()
		if !k.lists {
			continue
		}
		numbers := slices.Sorted(slices.Values(replies[i].numbers()))
		c.checkList(i, numbers)
		if i == lister {
			applied = numbers
		}
		if n, differ := firstDifference(applied, numbers); differ {
			c.w.fail("transaction %d of %s is torn: it is in only one of %s and %s", n, c.name, c.key(lister), c.key(i))
		}
		counts[i] = len(numbers)
	}
	least, most := c.countFates(acknowledged), len(c.fates)-c.countFates(discarded)
	for i, k := range c.keys {
		switch n := counts[i]; {
		case k.latest:
			c.checkLatest(i, n, applied, lister >= 0)
		case n != counts[0]:
			c.w.fail("a transaction of %s is torn, or a part was repeated: %s has %d, and %s has %d", c.name, c.key(0), counts[0], c.key(i), n)
		case n < least || n > most:
			c.w.fail("%s has %d transactions, but %d were acknowledged and at most %d can have run", c.key(i), n, least, most)
		}
	}
}

func (c *incrementer) countFates(want fate) (n int) {
	for _, f := range c.fates {
		if f == want {
			n++
		}
	}
	return n
}

// checkList checks the sorted numbers in one key against what the client knows.
func (c *incrementer) checkList(key int, numbers []int) {
	for i, n := range numbers {
		if n < 1 || n > len(c.fates) || c.fates[n-1] == discarded {
			c.w.fail("%s has transaction %d, which was discarded or never sent", c.key(key), n)
		} else if i > 0 && numbers[i-1] == n {
			c.w.fail("%s has transaction %d twice", c.key(key), n)
		}
	}
	for i, f := range c.fates {
		if _, found := slices.BinarySearch(numbers, i+1); f == acknowledged && !found {
			c.w.fail("%s lacks transaction %d, which was acknowledged", c.key(key), i+1)
		}
	}
}

// checkLatest checks a string that transaction n has set last, or none if n is 0. A transaction in doubt may have run
// after later ones. If listed is set, applied has all transactions that have run.
func (c *incrementer) checkLatest(key, n int, applied []int, listed bool) {
	switch {
	case n > len(c.fates) || n > 0 && c.fates[n-1] == discarded:
		c.w.fail("%s has transaction %d, which was discarded or never sent", c.key(key), n)
	case n > 0 && listed && !slices.Contains(applied, n):
		c.w.fail("transaction %d of %s is torn: it has only set %s", n, c.name, c.key(key))
	case n > 0 && c.fates[n-1] == inDoubt:
	case slices.Contains(c.fates[n:], acknowledged) || len(applied) > 0 && slices.Max(applied) > n:
		c.w.fail("a transaction of %s is torn: %s has transaction %d, although a later one has run", c.name, c.key(key), n)
	}
}

// firstDifference returns the lowest number that only one of two sorted lists has.
func firstDifference(a, b []int) (n int, differ bool) {
	for len(a) > 0 && len(b) > 0 && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	if rest := slices.Concat(a, b); len(rest) > 0 {
		return slices.Min(rest), true
	}
	return 0, false
}
