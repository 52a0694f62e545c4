package redis

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
)

// polledRig is a connection for which the test acts as poller, flusher and connection's
// goroutine. The stream s has the entry 1-1 and the group g.
type polledRig struct {
	t        *testing.T
	conn     *conn
	client   *client // receives the connection's replies
	other    *client
	flushes  chan struct{}
	takeOver func(left []byte) error
}

func newPolledRig(t *testing.T) *polledRig {
	t.Helper()
	address, server := serveAlone(t)
	r := pollServer(t, address, server)
	r.other.do("XADD", "s", "1-1", "a", "b")
	r.other.do("XGROUP", "CREATE", "s", "g", "0")
	return r
}

// pollServer is newPolledRig for a running server, and creates no stream.
func pollServer(t *testing.T, address string, server *Server) *polledRig {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	r := &polledRig{t: t, client: dial(t, l.Addr().String()), other: dial(t, address), flushes: make(chan struct{}, 16)}
	nc, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	r.conn = server.newConn(nc)
	t.Cleanup(r.conn.Abort)
	if r.conn.socket == nil {
		t.Skip("this platform has no poller")
	}
	r.conn.in = make([]byte, firstBuffer)
	r.conn.session.flushLater = func() { r.flushes <- struct{}{} }
	r.takeOver = r.conn.startCoroutine()
	t.Cleanup(func() { _ = r.takeOver(nil) })
	return r
}

// commandBytes encodes commands that are separated by semicolons.
func commandBytes(lines string) (b []byte) {
	for line := range strings.SplitSeq(lines, ";") {
		b = append(b, encode(strings.Fields(line)...)...)
	}
	return b
}

// poll runs input as the poller and the flusher do, and returns what the coroutine needs then.
func (r *polledRig) poll(b []byte) need {
	r.t.Helper()
	if n, _ := r.conn.take(b, false); n != len(b) {
		r.t.Fatalf("the poller took %d of %d bytes", n, len(b))
	}
	clear(b) // the poller reuses its buffer
	for r.conn.coroutine.needs == needsBroker {
		<-r.flushes
		r.conn.Flush()
	}
	return r.conn.coroutine.needs
}

// finish continues on the connection's goroutine.
func (r *polledRig) finish(left []byte) {
	r.t.Helper()
	if err := errors.Join(r.takeOver(left), r.conn.pipeline()); err != nil {
		r.t.Fatal(err)
	}
}

// holdShard stops the loop of the stream's shard until the returned function is called.
func (r *polledRig) holdShard() (release func()) {
	server := r.conn.session.server
	st, _ := server.find("", []byte("s"))
	held, released := make(chan struct{}), make(chan struct{})
	server.opts.Broker.RedisGroups.Inspect(st.part, redisgroups.Selection{}, func(*redisgroups.StreamInfo, error) {
		close(held)
		<-released
	})
	<-held
	release = sync.OnceFunc(func() { close(released) })
	r.t.Cleanup(release)
	return release
}

// expect compares the next replies, which are separated by semicolons.
func (r *polledRig) expect(replies string) {
	r.t.Helper()
	for want := range strings.SplitSeq(replies, ";") {
		if got := strings.Join(r.client.answer(), " "); got != want {
			r.t.Errorf("got %.200q, want %.200q", got, want)
		}
	}
}

const firstEntryReply = "*1 *2 $1 s *1 *2 $3 1-1 *2 $1 a $1 b"

// Small commands are completed without the connection's goroutine. Commands that may block are
// left to it, and run exactly once.
func TestWhichCommandsThePollerCompletes(t *testing.T) {
	const read = "XREADGROUP GROUP g c COUNT 1 STREAMS s >"
	for _, x := range []struct {
		commands, replies string
		needs             need
	}{
		{"XADD s 2-1 a b", "$3 2-1", needsInput},
		{"XADD s 2-1 a b;XADD s 2-1 a b;XADD s 3-1 a b", "$3 2-1;-ERR The ID specified in XADD is equal or smaller than the target stream top item;$3 3-1", needsInput},
		{read + ";XACK s g 1-1;" + read, firstEntryReply + ";:1;*-1", needsInput},
		{"XREADGROUP GROUP g c COUNT 1 BLOCK 0 STREAMS s >", firstEntryReply, needsInput},
		{"XACK s nogroup 1-1", ":0", needsInput},
		{"XACK s g 1-1;XACK s g 1-1;XACK s g 1-1;XACK s g 1-1", ":0;:0;:0;:0", needsGoroutine},
		{"XADD new 2-1 a b", "$3 2-1", needsGoroutine},
		{"XADD s MINID 2 2-1 a b;XLEN s", "$3 2-1;:1", needsGoroutine},
		{"XADD s 2-1 a b;XLEN s", "$3 2-1;:2", needsGoroutine},
		{"XREADGROUP GROUP g c COUNT 100 STREAMS s >", firstEntryReply, needsGoroutine},
		{read + ";XREADGROUP GROUP g c COUNT 1 STREAMS s 0", firstEntryReply + ";" + firstEntryReply, needsGoroutine},
		{read + ";XREADGROUP GROUP g c COUNT 1 BLOCK 1 STREAMS s >", firstEntryReply + ";*-1", needsGoroutine},
		{"MULTI;XADD s 2-1 a b;EXEC", "+OK;+QUEUED;*1 $3 2-1", needsGoroutine},
	} {
		t.Run(x.commands, func(t *testing.T) {
			r := newPolledRig(t)
			if got := r.poll(commandBytes(x.commands)); got != x.needs {
				t.Errorf("the coroutine is in state %d, want %d", got, x.needs)
			}
			if r.conn.coroutine.needs == needsGoroutine {
				r.finish(nil)
			}
			r.expect(x.replies)
		})
	}
}

func TestAClusterNodeLeavesThePoller(t *testing.T) {
	r := newPolledRig(t)
	server := New(r.conn.session.server.opts)
	server.inCluster = func() bool { return true }
	r.conn.session.server = server
	if r.poll(commandBytes("XADD s 2-1 a b")) != needsGoroutine {
		t.Error("the poller has run a command that may wait for the cluster")
	}
	r.finish(nil)
	r.expect("$3 2-1")
}

// Input that arrives during a commit goes to the connection's goroutine, which replies in order.
// The flusher then finds nothing to do, even if the next coroutine is waiting already.
func TestInputDuringACommit(t *testing.T) {
	r := newPolledRig(t)
	release := r.holdShard()
	r.conn.take(commandBytes("XADD s 2-1 a b"), false)
	next := commandBytes("XLEN s")
	if n, more := r.conn.take(next, false); n != 0 || more {
		t.Fatalf("during a commit the poller took %d bytes, and continues: %t", n, more)
	}
	release()
	<-r.flushes
	r.finish(next)
	r.expect("$3 2-1;:2")

	r.takeOver = r.conn.startCoroutine()
	release = r.holdShard()
	r.conn.take(commandBytes("XADD s 3-1 a b"), false)
	r.conn.Flush() // the late call for the first command
	release()
	<-r.flushes
	r.conn.Flush()
	r.expect("$3 3-1")
}

func TestThePollerLeavesAnIncompleteCommand(t *testing.T) {
	r := newPolledRig(t)
	b := commandBytes("XADD s 2-1 a b;XADD s 3-1 a b")
	if r.poll(slices.Clone(b[:len(b)-5])) != needsGoroutine {
		t.Error("the poller keeps a connection that must get a read deadline")
	}
	r.finish(b[len(b)-5:])
	r.expect("$3 2-1;$3 3-1")
}

// A delivery that reaches a large batch starts again on the connection's goroutine, and neither
// loses nor repeats the entries before that batch.
func TestThePollerLeavesALargeBatch(t *testing.T) {
	r := newPolledRig(t)
	large := strings.Repeat("x", 100_000)
	r.other.do("XADD", "s", "2-1", "a", large)
	if r.poll(commandBytes("XREADGROUP GROUP g c COUNT 2 STREAMS s >")) != needsGoroutine {
		t.Error("the poller has read a large batch")
	}
	r.other.expect("*4 :0 $-1 $-1 *-1", "XPENDING", "s", "g")
	finished := make(chan error)
	go func() { finished <- r.takeOver(nil) }()
	r.expect("*1 *2 $1 s *2 *2 $3 1-1 *2 $1 a $1 b *2 $3 2-1 *2 $1 a $100000 " + large)
	if err := <-finished; err != nil {
		t.Error(err)
	}
}

// When a client does not read, the connection's goroutine writes the rest of a reply.
func TestThePollerLeavesAFullSocket(t *testing.T) {
	r := newPolledRig(t)
	const perPoll = maxPolledCommands
	refused := commandBytes(strings.Repeat(";XADD", perPoll)[1:])
	polls := 1
	for r.poll(slices.Clone(refused)) == needsInput {
		polls++
	}
	finished := make(chan error)
	go func() { finished <- r.takeOver(nil) }()
	for range polls * perPoll {
		r.expect("-ERR wrong number of arguments for 'xadd' command")
	}
	if err := <-finished; err != nil {
		t.Error(err)
	}
}

// With the real poller and flushers, many clients get each entry exactly once.
func TestManyClientsWithSmallCommands(t *testing.T) {
	const clients, rounds = 16, 150
	address, _ := serveAlone(t)
	c := dial(t, address)
	c.do("XGROUP", "CREATE", "s", "g", "0", "MKSTREAM")
	var wg sync.WaitGroup
	for i := range clients {
		worker := dial(t, address)
		wg.Go(func() {
			for round := range rounds {
				worker.do("XADD", "s", "*", "a", "b")
				worker.send("XREADGROUP", "GROUP", "g", fmt.Sprint(i), "COUNT", "1", "BLOCK", "0", "STREAMS", "s", ">")
				extra := round%40 == 39
				if extra {
					worker.send("PING") // may arrive during the commit
				}
				got := worker.answer()
				if extra && worker.answer()[0] != "+PONG" || len(got) < 8 {
					t.Errorf("the replies are out of order: %q", got)
					return
				}
				worker.expect(":1", "XACK", "s", "g", got[7])
			}
		})
	}
	wg.Wait()
	c.expect("*-1", "XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">")
	c.expect("*4 :0 $-1 $-1 *-1", "XPENDING", "s", "g")
	if want := fmt.Sprintf("cmdstat_xack:calls=%d,", clients*rounds); !strings.Contains(c.do("INFO", "all"), want) {
		t.Errorf("INFO lacks %s", want)
	}
}
