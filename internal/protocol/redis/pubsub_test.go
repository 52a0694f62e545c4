package redis

import (
	"fmt"
	"io"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/pubsub"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

func (c *client) next() string { return strings.Join(c.answer(), " ") }

// flood publishes numbered messages until the returned function is called.
func flood(t *testing.T, address, channel string) (stop func()) {
	c, done := dial(t, address), make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		for i := 0; !isClosed(done); i++ {
			_, _ = c.nc.Write(encode("PUBLISH", channel, strconv.Itoa(i)))
			if _, err := readAnswer(c.in, nil); err != nil {
				t.Error(err)
				return
			}
		}
	})
	return func() {
		close(done)
		running.Wait()
	}
}

func TestConfirmedSubscriptionsGetMessagesOfOtherNodes(t *testing.T) {
	cluster := brokertest.RunningCluster(t, nil)
	data, _ := serveOver(t, cluster.Data, cluster.Data)
	gateway, _ := serveOver(t, cluster.Gateway, cluster.Gateway)
	subscriber, publisher := dial(t, gateway), dial(t, data)
	for range 200 {
		subscriber.do("SUBSCRIBE", "a")
		publisher.expect(":1", "PUBLISH", "a", "x")
		if got := subscriber.next(); got != "*3 $7 message $1 a $1 x" {
			t.Fatal(got)
		}
		subscriber.do("UNSUBSCRIBE")
		publisher.expect("*2 $1 a :0", "PUBSUB", "NUMSUB", "a")
		subscriber, publisher = publisher, subscriber
	}
}

// A RESP2 client would take a message outside its subscription for the reply to a command.
func TestMessagesStayBetweenTheConfirmations(t *testing.T) {
	address, _ := serve(t)
	defer flood(t, address, "a")()
	c := dial(t, address)
	for range 200 {
		c.expect("*3 $9 subscribe $1 a :1", "SUBSCRIBE", "a")
		c.answer()
		for c.send("UNSUBSCRIBE"); strings.HasPrefix(c.next(), "*3 $7 message"); {
			continue
		}
		c.expect("+OK", "MULTI")
		c.expect("+QUEUED", "SUBSCRIBE", "a")
		c.expect("+QUEUED", "PUBLISH", "a", "own")
		c.expect("+QUEUED", "UNSUBSCRIBE")
		c.do("EXEC")
		c.expect("+PONG", "PING")
	}
}

func TestPushesAreNeverInsideAReply(t *testing.T) {
	address, s := serve(t)
	c, value := dial(t, address), strings.Repeat("v", 200<<10)
	const entries = 50
	for range entries {
		c.do("XADD", "s", "*", "f", value)
	}
	s.opts.Budget.SetLimit(32 << 20) // so that the range is sent in pieces
	c.do("HELLO", "3")
	c.do("SUBSCRIBE", "a")
	defer flood(t, address, "a")()
	for replies, messages := 0, 0; replies < 3; {
		switch got := c.answer(); {
		case got[0] == ">3" && got[6] == strconv.Itoa(messages):
			messages++
			if messages == 1 {
				_, _ = c.nc.Write(slices.Repeat(encode("XRANGE", "s", "-", "+"), 3))
			}
		case len(got) == 1+8*entries && !slices.Contains(got, ">3"):
			replies++
		default:
			t.Fatalf("after %d messages: %.200q", messages, strings.Join(got, " "))
		}
	}
}

func TestSlowSubscriberIsDisconnected(t *testing.T) {
	address, s := serve(t)
	s.opts.Budget.SetLimit(32 << 20)
	slow, quick, publisher := dial(t, address), dial(t, address), dial(t, address)
	slow.do("SUBSCRIBE", "a")
	quick.do("PSUBSCRIBE", "*")
	payload, most := strings.Repeat("x", 256<<10), int64(0)
	for sent := 0; s.opts.Broker.PubSub.Stats().Dropped[pubsub.TooSlow] == 0; sent += len(payload) {
		publisher.do("PUBLISH", "a", payload)
		if !strings.HasSuffix(quick.next(), payload) || sent > 64<<20 {
			t.Fatalf("after %d bytes, one subscriber misses a message or the other is still served", sent)
		}
		_, used := s.opts.Budget.Usage()
		most = max(most, used.Reserved)
	}
	if most < 4<<20 {
		t.Errorf("at most %d bytes were reserved", most)
	}
	_, _ = io.Copy(io.Discard, slow.nc)
	for deadline := time.Now().Add(20 * time.Second); ; {
		if _, used := s.opts.Budget.Usage(); publisher.do("PUBSUB", "NUMSUB", "a") == "*2 $1 a :0" && used.Reserved == 0 {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("the subscription or its memory is kept")
		}
	}
	if info := publisher.do("INFO", "stats"); !strings.Contains(info, "client_output_buffer_limit_disconnections:1\r\n") {
		t.Error(info)
	}
}

// Subscribers that never read must not take the memory of one that keeps up.
func TestStalledSubscribersAreDisconnectedFirst(t *testing.T) {
	_, s := serve(t)
	s.opts.Budget.SetLimit(32 << 20)
	const stalled = 80
	for i := range stalled {
		pipeClient(t, s).do("SUBSCRIBE", strconv.Itoa(i))
	}
	quick, publisher, payload := pipeClient(t, s), pipeClient(t, s), strings.Repeat("x", 65_000)
	quick.do("PSUBSCRIBE", "*")
	for i := range 15 * stalled {
		publisher.do("PUBLISH", strconv.Itoa(i%stalled), payload)
		if !strings.HasSuffix(quick.next(), payload) {
			t.Fatalf("message %d is missing", i)
		}
	}
}

func TestIdleConnectionsKeepNoLargeCommand(t *testing.T) {
	_, s := serve(t)
	const connections, size = 100, 500_000
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	before := heap()
	for range connections {
		pipeClient(t, s).expect(":0", "PUBLISH", "nobody", strings.Repeat("x", size))
	}
	if kept := heap() - before; kept > connections*size/2 {
		t.Errorf("%d idle connections keep %d bytes", connections, kept)
	}
}

func TestSubscribersAreDescribed(t *testing.T) {
	address, _ := serve(t)
	c, admin := dial(t, address), dial(t, address)
	c.do("CLIENT", "SETNAME", "listener")
	for _, command := range [][]string{{"SUBSCRIBE", "a"}, {"SUBSCRIBE", "b"}, {"PSUBSCRIBE", "c*"}, {"SSUBSCRIBE", "d"}} {
		c.do(command...)
	}
	for command, want := range map[string]string{
		"CLIENT LIST TYPE pubsub": " flags=P db=0 sub=2 psub=1 ssub=1 ",
		"INFO clients":            "pubsub_clients:1\r\n",
		"INFO stats":              "pubsub_channels:2\r\npubsub_patterns:1\r\npubsubshard_channels:1\r\n",
		"PUBSUB HELP":             "SHARDNUMSUB",
	} {
		if got := admin.do(strings.Fields(command)...); !strings.Contains(got, want) {
			t.Errorf("%s: %q lacks %q", command, got, want)
		}
	}
	if got := admin.do("CLIENT", "LIST", "TYPE", "normal"); strings.Contains(got, "listener") {
		t.Errorf("a subscriber is a normal client: %q", got)
	}
	admin.expect(":1", "CLIENT", "KILL", "TYPE", "pubsub")
}

func TestClientReplyOffKeepsPushes(t *testing.T) {
	address, _ := serve(t)
	c := dial(t, address)
	c.do("HELLO", "3")
	c.send("CLIENT", "REPLY", "OFF")
	c.expect(">3 $9 subscribe $1 a :1", "SUBSCRIBE", "a")
	for i := range 2 {
		c.expect(fmt.Sprint(">3 $7 message $1 a $1 ", i), "PUBLISH", "a", strconv.Itoa(i))
	}
}
