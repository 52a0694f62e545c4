package redis

import (
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

func TestATransactionIsIsolatedFromTheClientsOfItsNode(t *testing.T) {
	b, end := openBroker(t, vfs.NewMem())
	t.Cleanup(end)
	testIsolation(t, b, b)
}

func TestATransactionIsIsolatedFromTheClientsOfAnotherNode(t *testing.T) {
	c := brokertest.RunningCluster(t, func(o *broker.Options) { o.AutoCreate = true })
	testIsolation(t, c.Data, c.Gateway)
	testIsolation(t, c.Gateway, c.Data)
}

// In each case a client of the second broker sends commands just before a transaction at the first uses the key "at". A
// bar separates the replies that this client gets at once from those for which it waits.
func testIsolation(t *testing.T, first, second *broker.Broker) {
	x := &interloper{Authorizer: first, key: "at"}
	address, _ := serveOver(t, first, x)
	otherAddress, _ := serveOver(t, second, second)
	c, other := dial(t, address), dial(t, otherAddress)
	other.do("EXISTS", "k") // a server that is still starting would wait for the first transaction to end
	waits := func() bool {
		_, atFirst := first.KeyLocks.Count()
		_, atSecond := second.KeyLocks.Count()
		return atFirst+atSecond > 0
	}
	for _, step := range []struct{ name, setup, transaction, meanwhile, exec, replies string }{
		{"arq gives up a job", "SET k 1;ZADD at 1 job", "DEL k;ZREM at job", "EXISTS k;ZSCORE at job", "*2 :1 :1", ":0 | $-1"},
		{"a value is taken", "SET k old", "GET k;EXISTS at;DEL k", "SET k new GET", "*3 $3 old :0 :1", "| $-1"},
		{"a watched set is written", "ZADD at 1 a;WATCH at", "ZADD at 5 a", "ZINCRBY at 10 a", "*1 :0", "| $2 15"},
		{"a later command writes the watched key", "SET k 1;WATCH k", "SET at 1;SET k 2", "SET k 3 GET", "*2 +OK +OK", "| $1 2"},
		{"two transactions", "SET k 1", "GET k;EXISTS at;DEL k", "MULTI;GET k;DEL k;EXEC", "*3 $1 1 :0 :1", "+OK +QUEUED +QUEUED | *2 $-1 :0"},
		{"a value follows its entry", "PING", "XADD k 1-1 a b;SET at 1", "XLEN k;GET at", "*2 $3 1-1 +OK", ":1 | $1 1"},
		{"a value follows its message", "PING", "PUBLISH news at;SET at 1", "GET at", "*2 :0 +OK", "| $1 1"},
		{"a value precedes its entry", "PING", "SET at 1;XADD k 1-1 a b", "GET at", "*2 +OK $3 1-1", "$-1 |"},
		{"one step shares its key", "PING", "ZADD at 1 a;ZCARD at", "ZADD at 2 b", "*2 :1 :2", ":1 |"},
		{"a stream is read and emptied", "XADD k 1-1 a b", "XLEN k;EXISTS at;XTRIM k MAXLEN 0", "XADD k 2-1 a b;XLEN k", "*3 :1 :0 :1", "| $3 2-1 :1"},
		{"a stream is read and deleted", "XADD k 1-1 a b", "XLEN k;DEL at k", "XADD k 2-1 a b;XLEN k", "*2 :1 :1", "| $3 2-1 :1"},
		{"a stream is replaced", "XADD k 1-1 a b", "DEL k;EXISTS at;XADD k 2-1 a b", "XLEN k", "*3 :1 :0 $3 2-1", "| :1"},
		{
			"a transaction reads a stream that is replaced", "XADD k 1-1 a b", "DEL k;EXISTS at;XADD k 2-1 a b", "MULTI;XLEN k;EXEC",
			"*3 :1 :0 $3 2-1", "+OK +QUEUED | *1 :1",
		},
		{"a stream that is written is not deleted", "XADD k 1-1 a b", "EXISTS at;XADD k 1-* a b", "DEL k", "*2 :0 $3 1-2", "| :1"},
		{"a watched stream is written", "XADD at 1-1 a b;WATCH at", "XADD at 1-* a b", "XADD at 1-* a b", "*1 $3 1-2", "| $3 1-3"},
		{
			"a transaction appends to a stream that is read", "XADD at 1-1 a b", "XLEN at;XDEL at 1-1", "MULTI;XADD at 2-1 a b;EXEC",
			"*2 :1 :1", "+OK +QUEUED | *1 $3 2-1",
		},
		{"appends share their stream", "XADD k 1-1 a b", "EXISTS at;XADD k 1-* a b;EXPIRE k 100", "XADD k 1-* a b", "*3 :0 $3 1-3 :1", "$3 1-2 |"},
		{"a read after the last write shares its stream", "XADD at 1-1 a b", "XADD k 1-1 a b;XLEN at", "XADD at 2-1 a b", "*2 $3 1-1 :2", "$3 2-1 |"},
		{"reads alone share their streams", "XADD k 1-1 a b", "XLEN k;XLEN at", "XADD k 2-1 a b", "*2 :1 :0", "$3 2-1 |"},
	} {
		c.doAll(strings.Split("DEL k at;"+step.setup+";MULTI;"+step.transaction, ";")...)
		replies, finished := make(chan string, 8), make(chan struct{})
		x.run.Store(new(func() {
			go func() {
				defer close(finished)
				for command := range strings.SplitSeq(step.meanwhile, ";") {
					replies <- other.do(strings.Fields(command)...)
				}
			}()
			for !waits() && !isClosed(finished) {
				runtime.Gosched()
			}
			replies <- "|"
		}))
		exec := c.do("EXEC")
		<-finished
		var got []string
		for len(replies) > 0 {
			got = append(got, <-replies)
		}
		if exec != step.exec || strings.Join(got, " ") != step.replies {
			t.Errorf("%s: EXEC gives %q and the other client gets %q, want %q and %q", step.name, exec, got, step.exec, step.replies)
		}
	}
}

// Transactions that name the same keys in different orders neither wait for each other forever, nor show half of a transfer.
func TestConcurrentTransfersKeepTheSum(t *testing.T) {
	address, server := serve(t)
	keys := []string{"a", "b", "c"}
	dial(t, address).doAll("INCRBY a 0", "INCRBY b 0", "INCRBY c 0")
	var all sync.WaitGroup
	for i := range 6 {
		c := dial(t, address)
		all.Go(func() {
			for range 10 {
				c.transact("*2 :", "DECR "+keys[i%3], "INCR "+keys[(i+1+i/3)%3])
				sum, reply := 0, c.do("MGET", "a", "b", "c")
				for word := range strings.FieldsSeq(reply) {
					n, _ := strconv.Atoi(word)
					sum += n
				}
				if sum != 0 {
					t.Errorf("MGET gives %s", reply)
				}
			}
		})
	}
	all.Wait()
	if locked, _ := server.keyLocks.Count(); locked > 0 {
		t.Errorf("%d keys stay locked", locked)
	}
}

// A transaction waits for the appends that are in flight, and a pipeline's own appends do not block its transaction.
func TestDrainingAStreamLosesNoEntry(t *testing.T) {
	const writers, pipelines = 3, 40
	address, server := serve(t)
	var all sync.WaitGroup
	var drained atomic.Int64
	for range writers {
		c := dial(t, address)
		all.Go(func() {
			for range pipelines {
				for _, command := range []string{"XADD s * a b", "MULTI", "XLEN s", "XTRIM s MAXLEN 0", "EXEC", "XADD s * a b"} {
					c.send(strings.Fields(command)...)
				}
				var replies [6]string
				for i := range replies {
					replies[i] = c.next()
				}
				var seen, removed int64
				if _, err := fmt.Sscanf(replies[4], "*2 :%d :%d", &seen, &removed); err != nil || seen != removed {
					t.Errorf("XLEN and XTRIM give %s", replies[4])
				}
				drained.Add(seen)
			}
		})
	}
	all.Wait()
	if got, want := dial(t, address).do("XLEN", "s"), fmt.Sprint(":", 2*writers*pipelines-drained.Load()); got != want {
		t.Errorf("XLEN gives %s, want %s", got, want)
	}
	if locked, _ := server.keyLocks.Count(); locked > 0 {
		t.Errorf("%d keys stay locked", locked)
	}
}
