package redis

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
)

func interruptions(t *testing.T, b *broker.Broker) int {
	t.Helper()
	found, err := broker.AwaitValueContext(t.Context(), b.Items.InterruptedSplits)
	if err != nil {
		t.Fatal(err)
	}
	return len(found)
}

func TestACrashThatSplitsATransactionIsReported(t *testing.T) {
	t.Parallel()
	for commands, splits := range map[string]bool{
		"SETEX value 1000 job;ZADD due 2 job":       true,
		"XADD in 2-1 a job;XADD OUT 2-1 a job":      true,
		"XADD in 2-1 a job;XLEN in;XDEL in 1-1":     true,
		"XADD in 2-1 a job;XDEL in 2-1;XDEL in 1-1": true,
		"XADD in 2-1 a job;SET value job":           true,
		"EXPIRE value 1;XADD in 2-1 a job":          true,
		"DEL value due":                             true,
		"XADD in 2-1 a job;XDEL in 1-1;XLEN in":     false,
		"XADD in 2-1 a job;EXPIRE in 1000":          false,
		"ZADD due 2 job;ZREM due old;ZCARD due":     false,
		"GET value;SET value job;GET value":         false,
	} {
		t.Run(commands, func(t *testing.T) {
			t.Parallel()
			disk := &crashingDisk{MemFS: vfs.NewCrashableMem()}
			b, end := openBroker(t, disk)
			t.Cleanup(end)
			address, server := serveOver(t, b, b, withoutIntents)
			c := dial(t, address)
			c.doAll("SET value old", "ZADD due 1 old", "XADD in 1-1 a old")
			out := streamInAnotherShard(b, c)
			contents := func(c *client) string {
				return c.do("GET", "value") + c.do("ZRANGE", "due", "0", "-1") + c.do("XRANGE", "in", "-", "+") + c.do("XRANGE", out, "-", "+")
			}
			before := contents(c)
			disk.record(true)
			c.transact("*", strings.Split(strings.ReplaceAll(commands, "OUT", out), ";")...)
			crashes := disk.record(false)

			<-server.splits.Close()
			c, b = restartBroker(t, disk.CrashClone(vfs.CrashCloneCfg{}))
			if n := interruptions(t, b); n != 0 {
				t.Errorf("a planned stop leaves %d marks", n)
			}
			whole, torn := []string{before, contents(c)}, 0
			for i, fs := range crashes {
				c, b := restartBroker(t, fs)
				isTorn, reported := !slices.Contains(whole, contents(c)), interruptions(t, b) > 0
				if isTorn {
					torn++
				}
				if isTorn && !reported || reported && !splits {
					t.Errorf("after sync %d of %d, the transaction is torn: %t; reported: %t", i+1, len(crashes), isTorn, reported)
				}
			}
			if (torn > 0) != splits {
				t.Errorf("%d crashes tear the transaction", torn)
			}
		})
	}
}

func TestTransactionsShareAMarkThatGoesByItself(t *testing.T) {
	b, end := openBroker(t, vfs.NewMem())
	t.Cleanup(end)
	address, server := serveOver(t, b, b, withoutIntents)
	c, items := dial(t, address), server.opts.Broker.Items
	marks := func() int {
		n, err := items.CountItems("", "redis splits")
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	began, most := time.Now(), 0
	for range 50 {
		c.transact("*2 +OK +OK", "SET a 1", "SET b 1")
		most = max(most, marks())
	}
	if most == 0 || most > 25 {
		t.Errorf("50 transactions have had %d marks at a time", most)
	}
	for poll := time.Tick(20 * time.Millisecond); marks() > 0; <-poll {
		if time.Since(began) > time.Minute {
			t.Fatal("a mark stays")
		}
	}
}
