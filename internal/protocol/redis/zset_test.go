package redis

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// score returns a small number, or one whose digits and magnitude test how scores are printed.
func (d *dice) score() string {
	wide := math.Pow10(d.IntN(40)-15) * float64(d.IntN(9999)-999)
	return d.of(fmt.Sprint(d.IntN(9)), fmt.Sprint(d.IntN(9)), fmt.Sprint(d.IntN(9), ".25"),
		d.of("inf", "-inf"), strconv.FormatFloat(wide, 'e', d.IntN(4)*6, 64))
}

// setCommand generates a command for a sorted set. All scores in the set "names" are equal.
func (d *dice) setCommand() string {
	key, member := d.of("z", "z", "z", "y"), func() string { return string(rune('a' + d.IntN(16))) }
	ranks, scores := fmt.Sprint(d.IntN(16)-8, " ", d.IntN(16)-8), d.of("", "(")+d.score()+" "+d.of("", "(")+d.score()
	names := d.of("-", "+", "["+member(), "("+member()) + " " + d.of("-", "+", "["+member(), "("+member())
	limit, with := d.of("", fmt.Sprint(" LIMIT ", d.IntN(4)-1, " ", d.IntN(5)-1)), d.of("", " WITHSCORES")
	switch d.IntN(12) {
	case 0, 1, 2:
		return fmt.Sprintf("ZADD %s %s %s %s %s %s %s",
			key, d.of("", "", "NX", "XX", "GT", "LT", "XX GT"), d.of("", "CH"), d.score(), member(), d.score(), member())
	case 3:
		return fmt.Sprintf("ZADD names 0 %s 0 %s", member(), member())
	case 4:
		return fmt.Sprintf("ZADD sums %s INCR %s %s",
			d.of("", "NX", "XX", "GT", "LT"), d.of("1", "-2.5", "0", "inf", "-inf"), d.of("a", "b", "c"))
	case 5:
		return "ZRANGE " + key + " " + d.of(ranks, scores+" BYSCORE"+limit) + d.of("", " REV") + with
	case 6:
		return d.of("ZRANGEBYSCORE ", "ZREVRANGEBYSCORE ") + key + " " + scores + with + limit
	case 7:
		return d.of("ZRANGEBYLEX names "+names+limit, "ZREVRANGEBYLEX names "+names+limit,
			"ZLEXCOUNT names "+names, "ZREMRANGEBYLEX names "+names)
	case 8:
		return d.of("ZRANK ", "ZREVRANK ") + key + " " + member() + d.of("", " WITHSCORE")
	case 9:
		return d.of("ZPOPMIN ", "ZPOPMAX ") + key + d.of("", " 0", " 2")
	case 10:
		return d.of("ZREM "+key+" "+member()+" "+member(), "ZREMRANGEBYRANK "+key+" "+ranks, "ZREMRANGEBYSCORE "+key+" "+scores)
	}
	return d.of("ZCOUNT "+key+" "+scores, "ZMSCORE "+key+" "+member()+" "+member(),
		"ZREVRANGE "+key+" 0 -1 WITHSCORES", "EXISTS z y", "DEL y", "ZCARD s")
}

// Workers that pop, or that list and remove in a transaction, get each member once while members are being added.
func TestEachMemberIsTakenOnce(t *testing.T) {
	const members = 300
	address, _ := serve(t)
	var all sync.WaitGroup
	added, taken := make(chan struct{}), make([][]string, 4)
	for i := range taken {
		c := dial(t, address)
		all.Go(func() {
			for last := false; !last; {
				select {
				case <-added:
					last = c.do("ZCARD", "z") == ":0"
				default:
				}
				if i%2 == 0 {
					taken[i] = append(taken[i], strings.Fields(c.do("ZPOPMIN", "z"))...)
					continue
				}
				c.do("MULTI")
				c.do("ZRANGEBYSCORE", "z", "0", "inf")
				c.do("ZREMRANGEBYSCORE", "z", "0", "inf")
				taken[i] = append(taken[i], strings.Fields(c.do("EXEC"))...)
			}
		})
	}
	c, want := dial(t, address), []string(nil)
	for i := range members {
		want = append(want, fmt.Sprintf("m%03d", i))
		c.expect(":1", "ZADD", "z", strconv.Itoa(i), want[i])
	}
	close(added)
	all.Wait()
	got := slices.DeleteFunc(slices.Concat(taken...), func(word string) bool { return word[0] != 'm' && word[0] != '-' })
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("the workers have got %q", got)
	}
}

func TestLimitsOfASortedSet(t *testing.T) {
	address, _ := serveAlone(t)
	worker, producer := dial(t, address), dial(t, address)
	member := func(i int) string { return fmt.Sprintf("%0*d", item.MaxValue-item.Overhead, i) }
	const fit, full = item.MaxSetBytes / item.MaxValue, "-OOM a sorted set holds at most 64 MiB, and nothing was changed: remove members, or use several keys"
	for i := range fit {
		producer.expect(":1", "ZADD", "z", "1", member(i))
	}
	producer.expect(full, "ZADD", "z", "1", "small")
	worker.do("ZPOPMIN", "z")
	producer.expect(":1", "ZADD", "z", "1", member(fit))
	producer.expect(full, "ZADD", "z", "NX", "1", member(0))
	worker.expect(":1", "ZADD", "z", "NX", "1", member(0)) // it puts back what it has popped
	worker.expect(full, "ZADD", "z", "1", "small")
	worker.expect(fmt.Sprint(":", fit+1), "ZCARD", "z")

	// A transaction that would move a member into the full set changes nothing, in either order.
	worker.expect(":1", "ZADD", "from", "1", "job")
	for _, move := range [][]string{{"ZADD z 1 job", "ZREM from job"}, {"ZREM from job", "ZADD z 1 job"}} {
		worker.transact("-EXECABORT Transaction discarded because of: "+full[1:], move...)
	}
	worker.transact("*2 :1 :1", "ZREM from job", "ZADD to 1 job")

	const tooLong = "-ERR a sorted set's key may have 4096 bytes, and a member 524288"
	producer.expect(tooLong, "ZADD", "y", "1", strings.Repeat("x", item.MaxValue+1))
	producer.expect(tooLong, "ZADD", strings.Repeat("y", item.MaxNameLen+1), "1", "a")
}

func TestSecondPermissionsOfSortedSets(t *testing.T) {
	b, end := openBroker(t, vfs.NewMem())
	t.Cleanup(end)
	for line, needs := range map[string]access.Action{
		"ZPOPMIN z":       access.Consume,
		"ZINCRBY z 1 a":   access.Consume,
		"ZADD z INCR 1 a": access.Consume,
		"EXPIRE z 0":      access.Delete,
		"SET z v":         access.Delete,
	} {
		address, _ := serveOver(t, b, forbid{needs, access.Topic})
		c := dial(t, address)
		c.do("ZADD", "z", "1", "a")
		c.expect("-"+errNoAuth, strings.Fields(line)...)
		c.do("MULTI")
		c.do(strings.Fields(line)...)
		c.do("ZADD", "z", "CH", "1", "a")
		c.expect("-EXECABORT Transaction discarded because of: "+errNoAuth, "EXEC")
	}
}

func TestASortedSetIsNoLockWithAnEmptyToken(t *testing.T) {
	address, _ := serve(t)
	c := dial(t, address)
	c.expect(":1", "ZADD", "z", "1", "a")
	c.expect("-"+errWrongType, "EVALSHA", "c3f8721cbb97f72bc19e972846bd7aaf91901658", "1", "z", "")
}

// transact runs commands in a transaction, whose reply must start with want.
func (c *client) transact(want string, commands ...string) {
	c.tb.Helper()
	c.do("MULTI")
	for _, command := range commands {
		c.expect("+QUEUED", strings.Fields(command)...)
	}
	if got := c.do("EXEC"); !strings.HasPrefix(got, want) {
		c.tb.Errorf("%.60q\n got %q\nwant %q", commands, got, want)
	}
}

func TestMemberStaysIfItsStreamRefusesIt(t *testing.T) {
	address, _ := serve(t)
	c, half := dial(t, address), strings.Repeat("x", maxBulk*3/4)
	c.do("ZADD", "due", "1", "job")
	c.transact("*3 -ERR Elements are too large to be stored -ERR not done, because an earlier command of the transaction has failed :1",
		"XADD s * a "+half+" b "+half, "ZREM due job", "ZCARD due")
	c.transact("*2 -ERR Elements are too large to be stored -ERR not done", "XADD s * a "+half+" b "+half, "PUBLISH added job")
	c.transact("*2 -"+errWrongType+" :1", "ZADD s 1 job", "ZREM due job") // as in Redis
}

func TestNoRemovalFollowsARefusedAddition(t *testing.T) {
	b, end := openBroker(t, vfs.NewMem())
	t.Cleanup(end)
	owner, _ := serveOver(t, b, b)
	restricted, _ := serveOver(t, b, forbid{access.Create, access.Topic})
	c, large := dial(t, restricted), strings.Repeat("x", maxBulk*3/4)
	dial(t, owner).transact("*3", "XADD from 1-1 job a", "XADD to 1-1 job b", "ZADD due 1 job")
	for _, addition := range []string{"XADD new * job a", "SET value " + large, "XADD to * a " + large + " b " + large} {
		c.transact("-EXECABORT", addition, "XLEN from", "XDEL from 1-1", "DEL due")
		c.transact("*2 :1 :1", "XLEN from", "ZCARD due")
	}
}

func TestNoRemovalPrecedesARefusedEntry(t *testing.T) {
	b, end := openBroker(t, vfs.NewMem())
	t.Cleanup(end)
	open, _ := serveOver(t, b, b)
	restricted, _ := serveOver(t, b, forbid{access.Create, access.Topic})
	owner, c, large := dial(t, open), dial(t, restricted), strings.Repeat("x", maxBulk*3/4)
	owner.transact("*2", "XADD to 1-1 job a", "ZADD due 1 job 2 other")
	c.transact("-EXECABORT", "ZREM due job", "XADD new * job a")
	c.transact("-EXECABORT", "ZPOPMIN due", "XADD to * job a", "XADD to * a "+large+" b "+large)
	owner.transact("-EXECABORT", "ZREMRANGEBYSCORE due 0 1", "XADD "+large[:256]+" * job a")
	c.transact("*3 :1 $3 2-1 $-1", "ZREM due job", "XADD to 2-1 job a", "XADD new NOMKSTREAM * job a")
	owner.transact("*3 :1 $3 1-1 -ERR wrong number", "ZREM due other", "XADD new 1-1 job a", "XADD to * job a b")
}

func TestEmptiedSetLosesItsExpiry(t *testing.T) {
	address, _ := serve(t)
	c := dial(t, address)
	c.do("ZADD", "z", "1", "a")
	c.do("EXPIREAT", "z", "9999999999")
	c.transact("*3 :1 :1 :9999999999", "ZADD z 1 b", "ZREM z a", "EXPIRETIME z")
	c.transact("*3 :1 :1 :-1", "ZREM z b", "ZADD z 1 c", "EXPIRETIME z")
}

// Redis gives these replies for a set with the encoding listpack.
func TestNegativeZeroIsStoredAsZero(t *testing.T) {
	address, _ := serve(t)
	dial(t, address).transact("*3 :1 $2 -0 *2 $1 0 $1 0", "ZADD z -0 a", "ZINCRBY z -0 b", "ZMSCORE z a b")
}

func TestTransactionReplacesAFullSet(t *testing.T) {
	address, _ := serveAlone(t)
	c := dial(t, address)
	for _, deletion := range []string{"DEL z", "UNLINK other z"} {
		for i := range item.MaxSetBytes / item.MaxValue {
			c.expect(":1", "ZADD", "z", "1", fmt.Sprintf("%0*d", item.MaxValue-item.Overhead, i))
		}
		c.transact("-EXECABORT", "DEL other", "ZADD z 1 a")
		c.transact("-EXECABORT", "ZADD z 1 a", deletion)
		c.transact("*4 :1 :1 :1 :2", deletion, "ZADD z 1 a", "ZADD z 1 b", "ZCARD z")
		c.expect(":1", "DEL", "z")
	}
}
