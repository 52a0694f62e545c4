package redis

import (
	"crypto/sha256"
	"encoding/hex"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
)

// randomSeeds is the number of random dialogues. randomFile holds a hash of Redis' replies for
// each. Those from streamSeeds on, and every fourth further one, are about sorted sets.
const (
	streamSeeds = 200
	randomSeeds = 260
	randomFile  = "testdata/random.txt"
)

var moreSeeds = flag.Uint64("more", 0, "with -redis, how many random dialogues to hold beyond those that are recorded")

// dice generates random commands, some of them invalid.
type dice struct {
	*rand.Rand
	ms int // ids go up, most of the time
}

func (d *dice) of(words ...string) string { return words[d.IntN(len(words))] }

func (d *dice) id() string {
	return d.of(fmt.Sprint(d.IntN(d.ms+2)), fmt.Sprint(d.IntN(d.ms+2), "-", d.IntN(3)), fmt.Sprint(d.ms, "-0"), "0", "5-1")
}

func (d *dice) ids() string {
	list := []string{d.id()}
	for d.IntN(2) == 0 {
		list = append(list, d.id())
	}
	return strings.Join(list, " ")
}

func (d *dice) command() string {
	key, group, consumer := d.of("s", "s", "t"), d.of("g", "g", "h"), d.of("ann", "bob")
	count := d.of("", "", fmt.Sprint(" COUNT ", 1+d.IntN(4)))
	if d.IntN(4) == 0 {
		return d.newCommand(key, group, consumer, count)
	}
	switch d.IntN(22) {
	case 0, 1, 2, 3, 4:
		d.ms += d.IntN(2)
		return fmt.Sprintf("XADD %s%s %d-* f %d %s x",
			key, d.of("", "", "", fmt.Sprint(" MAXLEN ", d.IntN(12)), " MINID "+d.id(), " NOMKSTREAM"), d.ms, d.IntN(9), d.of("value", "g", "key"))
	case 5:
		return fmt.Sprintf("XADD %s %s a b", key, d.id())
	case 6:
		return fmt.Sprintf("XDEL %s %s", key, d.ids())
	case 7:
		return fmt.Sprintf("XTRIM %s %s", key, d.of(fmt.Sprint("MAXLEN ", d.IntN(9)), "MINID "+d.id()))
	case 8:
		return fmt.Sprintf("XRANGE %s %s%s %s%s%s", key, d.of("", "("), d.id(), d.of("", "("), d.id(), count)
	case 9:
		return fmt.Sprintf("XREVRANGE %s + -%s", key, count)
	case 10:
		return fmt.Sprintf("XREAD%s STREAMS s t %s %s", count, d.id(), d.id())
	case 11:
		return fmt.Sprintf("XGROUP CREATE %s %s %s%s", key, group, d.of("0", "$", d.id()), d.of("", " MKSTREAM"))
	case 12:
		return fmt.Sprintf("XGROUP %s",
			d.of(
				fmt.Sprintf("SETID %s %s %s", key, group, d.id()),
				fmt.Sprintf("DELCONSUMER %s %s %s", key, group, consumer),
				fmt.Sprintf("CREATECONSUMER %s %s %s", key, group, consumer),
			))
	case 13, 14, 15:
		return fmt.Sprintf("XREADGROUP GROUP %s %s%s%s STREAMS %s %s",
			group, consumer, count, d.of("", "", "", " NOACK"), key, d.of(">", ">", ">", "0", d.id()))
	case 16:
		return fmt.Sprintf("XACK %s %s %s", key, group, d.ids())
	case 17:
		return fmt.Sprintf("XPENDING %s %s%s", key, group, d.of("", " - + 20", " - + 20 "+consumer, fmt.Sprintf(" %s %s 3", d.id(), d.id())))
	case 18:
		return fmt.Sprintf("XCLAIM %s %s %s 0 %s%s", key, group, consumer, d.ids(), d.of("", "", " JUSTID", " FORCE", " RETRYCOUNT 4"))
	case 19:
		return fmt.Sprintf("XAUTOCLAIM %s %s %s 0 %s%s%s", key, group, consumer, d.id(), count, d.of("", " JUSTID"))
	case 20:
		return d.of("XINFO GROUPS "+key, "XINFO STREAM "+key, "XINFO STREAM "+key+" FULL", fmt.Sprintf("XINFO CONSUMERS %s %s", key, group))
	}
	return d.of("XLEN "+key, "XLEN "+key, "EXISTS s t", "DEL t", fmt.Sprintf("XSETID %s %d", key, d.ms))
}

// newCommand generates a command introduced in Redis 8.
func (d *dice) newCommand(key, group, consumer, count string) string {
	refs, ids := d.of("", "KEEPREF", "DELREF", "ACKED", "ACKED"), d.ids()
	ids = fmt.Sprint("IDS ", len(strings.Fields(ids)), " ", ids)
	trim := d.of(fmt.Sprint("MAXLEN ", d.IntN(12)), "MINID "+d.id())
	switch d.IntN(10) {
	case 0:
		return fmt.Sprintf("XDELEX %s %s %s", key, refs, ids)
	case 1:
		return fmt.Sprintf("XACKDEL %s %s %s %s", key, group, refs, ids)
	case 2, 3:
		return fmt.Sprintf("XNACK %s %s %s %s %s", key, group, d.of("SILENT", "FAIL", "FATAL"), ids, d.of("", "", "FORCE", "RETRYCOUNT 7"))
	case 4, 5:
		return fmt.Sprintf("XREADGROUP GROUP %s %s%s CLAIM %s STREAMS %s >", group, consumer, count, d.of("0", "9000000"), key)
	case 6:
		return fmt.Sprintf("XTRIM %s %s %s", key, trim, refs)
	case 7:
		return fmt.Sprintf("XADD %s %s %s %d-* a b", key, refs, trim, d.ms)
	case 8:
		return d.of("XADD u IDMP "+consumer+" "+d.of("1", "2", "3")+" * a b", "XADD u IDMPAUTO ann * "+d.of("a 1 b 2", "b 2 a 1", "a 2 b 1"))
	}
	return d.of("XINFO STREAM u", "XCFGSET u IDMP-MAXSIZE "+d.of("1", "2"), "XINFO GROUPS "+key, "XINFO STREAM "+key+" FULL")
}

// randomAnswers runs random commands and returns them with their replies.
func randomAnswers(t *testing.T, address string, seed uint64) (all []string) {
	clean(t, address)
	c := dial(t, address)
	defer func() { _ = c.nc.Close() }()
	d := &dice{Rand: rand.New(rand.NewPCG(seed, 7)), ms: 1}
	if seed%2 == 1 {
		c.do("HELLO", "3")
	}
	c.do("XGROUP", "CREATE", "s", "g", "0", "MKSTREAM")
	for range 100 {
		line := d.command()
		if seed >= streamSeeds && (seed < randomSeeds || seed%8 < 2) {
			line = d.setCommand()
		}
		args := strings.Fields(line)
		c.send(args...)
		got := plain(args, c.answer())
		all = append(all, fmt.Sprintf("%s: %q", line, got))
	}
	return all
}

// TestRandomDialogues compares the replies to random commands with those recorded from Redis.
// Given a Redis address, it shows the first difference, or records again.
func TestRandomDialogues(t *testing.T) {
	recorded, err := os.ReadFile(randomFile)
	if err != nil && !*rewrite {
		t.Fatal(err)
	}
	hashes := strings.Fields(string(recorded))
	address, _ := serve(t)
	var lines strings.Builder
	for seed := range randomSeeds + *moreSeeds {
		var want []string
		if *oracle != "" {
			want = randomAnswers(t, *oracle, seed)
			sum := sha256.Sum256([]byte(strings.Join(want, "\n")))
			lines.WriteString(hex.EncodeToString(sum[:8]) + "\n")
		}
		got := randomAnswers(t, address, seed)
		sum := sha256.Sum256([]byte(strings.Join(got, "\n")))
		for i := range want {
			if got[i] != want[i] {
				t.Errorf("seed %d, after\n%s\n got %s\nwant %s", seed, strings.Join(got[:i], "\n"), got[i], want[i])
				break
			}
		}
		if *oracle == "" && hex.EncodeToString(sum[:8]) != hashes[seed] {
			t.Errorf("seed %d is answered otherwise: run this test with the address of a Redis 8.8 (-redis) to see where", seed)
		}
	}
	if *oracle != "" && *rewrite {
		if err := os.WriteFile(randomFile, []byte(lines.String()), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}
