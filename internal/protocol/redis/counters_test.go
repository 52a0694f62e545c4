package redis

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/keylocks"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

// serveAtBothNodes returns the addresses of a node with data and of its gateway.
func serveAtBothNodes(t *testing.T) []string {
	c := brokertest.RunningCluster(t, func(o *broker.Options) { o.AutoCreate = true })
	data, _ := serveOver(t, c.Data, c.Data)
	gateway, _ := serveOver(t, c.Gateway, c.Gateway)
	return []string{data, gateway}
}

// While clients at two nodes count, another keeps taking the count and changing the time to live.
func TestNoIncrementIsLost(t *testing.T) {
	addresses := serveAtBothNodes(t)
	var counting sync.WaitGroup
	var stop atomic.Bool
	var sent atomic.Int64
	for i := range 6 {
		c := dial(t, addresses[i%2])
		counting.Go(func() {
			for !stop.Load() {
				if got := c.do("INCR", "n"); got[0] != ':' {
					t.Error(got)
					return
				}
				sent.Add(1)
			}
		})
	}
	c, taken := dial(t, addresses[1]), int64(0)
	take := func() {
		words := strings.Fields(c.do("SET", "n", "0", "GET"))
		n, _ := strconv.ParseInt(words[len(words)-1], 10, 64) // 0 for a null
		taken += n
	}
	for round := 0; round < 20 || sent.Load() < 100 && !t.Failed(); round++ {
		take()
		c.expect(":1", "EXPIREAT", "n", "9999999999")
		c.expect(":9999999999", "EXPIRETIME", "n")
	}
	stop.Store(true)
	counting.Wait()
	take()
	if taken != sent.Load() {
		t.Errorf("%d increments have added up to %d", sent.Load(), taken)
	}
}

// interloper runs a function once, when a transaction that is already running checks a permission on a key.
type interloper struct {
	Authorizer
	key string
	run atomic.Pointer[func()]
}

func (x *interloper) Authorize(who access.Principal, a access.Action, r access.Resource) error {
	if r.Name == x.key {
		if run := x.run.Swap(nil); run != nil {
			(*run)()
		}
	}
	return x.Authorizer.Authorize(who, a, r)
}

// interleave runs a transaction after the setup commands, and lets a client that no lock excludes act just before the transaction's
// command for a key. It returns the reply of EXEC and a client.
func interleave(t *testing.T, setup, commands []string, key string, meanwhile ...string) (string, *client) {
	b, end := openBroker(t, vfs.NewMem())
	t.Cleanup(end)
	x := &interloper{Authorizer: b, key: key}
	first, _ := serveOver(t, b, x)
	second, _ := serveOver(t, b, b, func(s *Server) {
		s.keyLocks = keylocks.New(keylocks.Options{Clock: clock.System(), Others: func() []record.NodeID { return nil }})
	})
	c, other := dial(t, first), dial(t, second)
	c.doAll(setup...)
	c.do("MULTI")
	c.doAll(commands...)
	x.run.Store(new(func() { other.doAll(meanwhile...) }))
	return c.do("EXEC"), c
}

// doAll runs commands, none of which may fail.
func (c *client) doAll(commands ...string) {
	c.tb.Helper()
	for _, command := range commands {
		if got := c.do(strings.Fields(command)...); got[0] == '-' {
			c.tb.Errorf("%s: %s", command, got)
		}
	}
}

func TestWatchSeesAnIncrementDuringExec(t *testing.T) {
	for _, write := range []string{"SET n 2", "INCR n", "PSETEX n 100000 2"} {
		got, c := interleave(t, []string{"INCR n", "WATCH n"}, []string{write, "SET after 1"}, "n", "INCRBY n 10")
		got += " " + c.do("MGET", "n", "after")
		if got != "*-1 *2 $2 11 $-1" {
			t.Errorf("%s: EXEC and MGET give %s", write, got)
		}
	}
}

// These are the transactions with which arq asks for a job's result, and stores it.
func TestReadsOfATransactionSeeOneMoment(t *testing.T) {
	got, _ := interleave(t, []string{"ZADD queue 1 job"},
		[]string{"GET result", "ZSCORE queue job"}, "queue", "SET result 42", "ZREM queue job")
	if got != "*2 $2 42 $-1" {
		t.Errorf("EXEC gives %s", got)
	}
}

func TestMissingDataTypesAreNamed(t *testing.T) {
	address, s := serve(t)
	c := dial(t, address)
	for command, missing := range map[string]string{"RPUSH": "lists", "hset": "hashes", "SADD": "sets", "FCALL": "Lua"} {
		c.expect(fmt.Sprintf("-ERR unknown command '%s': Polylog has no %s; see 'polylog manual reference/redis', or /manual/reference/redis.html on the HTTP port", command, missing), command, "k", "v")
	}
	if got := c.do("SCRIPT", "LOAD", "return 1"); !strings.Contains(got, "Polylog has no Lua") || !strings.HasSuffix(got, seeManual) {
		t.Error(got)
	}
	for name := range s.table.byName {
		if missing := missingFeature(name); missing != "" {
			t.Errorf("%s exists, but is listed under %s", name, missing)
		}
	}
}
