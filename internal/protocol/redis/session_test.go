package redis

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// forbid refuses one action on one type of resource.
type forbid struct {
	action access.Action
	on     access.Type
}

func (f forbid) Authorize(_ access.Principal, a access.Action, r access.Resource) error {
	if a == f.action && r.Type == f.on {
		return access.ErrDenied
	}
	return nil
}

func (forbid) DescribesAll(access.Principal, string) bool { return false }

// TestPermissions: a command without the permission that its row names is refused.
func TestPermissions(t *testing.T) {
	b, end := openBroker(t, vfs.NewMem())
	t.Cleanup(end)
	for _, c := range newTable().all() {
		for _, x := range append([]command{*c}, c.subs...) {
			if x.run == nil || x.needs == 0 && x.cluster == 0 {
				continue
			}
			f := forbid{x.needs, access.Topic}
			if x.cluster != 0 {
				f = forbid{x.cluster, access.Cluster}
			}
			address, _ := serveOver(t, b, f)
			args := strings.Split(x.full, "|")
			for len(args) < max(x.arity, -x.arity) {
				args = append(args, "1")
			}
			if x.keys.of != nil && strings.HasPrefix(x.name, "xread") {
				args = strings.Fields(x.name + " GROUP g c STREAMS key 0")
			}
			if strings.HasPrefix(x.name, "eval") {
				args = append(args, "key")
			}
			if got := dial(t, address).do(args...); !strings.HasPrefix(got, "-NOAUTH") && !strings.HasPrefix(got, "-NOPERM") {
				t.Errorf("%s without %s: %s", x.full, f.action, got)
			}
		}
	}
}

// Clients log in as the broker's users, and unauthenticated clients may send only small
// commands.
func TestLogin(t *testing.T) {
	b, end := openBroker(t, vfs.NewMem())
	t.Cleanup(end)
	done := make(chan error, 1)
	b.Metadata.PutUser(nil, &metadata.UserSpec{Name: "ann", Password: "secret"}, func(_ bool, err error) { done <- err })
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	address, _ := serveOver(t, b, strict{b})
	c := dial(t, address)
	c.expect("-"+errWrongPass, "AUTH", "ann", "wrong")
	for _, login := range []string{"AUTH ann secret", "HELLO 2 AUTH ann secret"} {
		if got := c.do(strings.Fields(login)...); !strings.HasPrefix(got, "-"+errWrongPass) || !strings.Contains(got, "polylog permission set") {
			t.Errorf("%s without permissions: %s", login, got)
		}
	}
	b.Metadata.SetPermission(nil, "ann", "", "", "^orders", "^orders", func(err error) { done <- err })
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	c.expect("-NOAUTH Authentication required.", "PING")
	c.expect("-NOAUTH Authentication required.", "NOTHING")
	c.expect("-WRONGPASS invalid username-password pair or user is disabled.", "AUTH", "ann", "wrong")
	c.expect("+OK", "AUTH", "ann", "secret")
	c.expect("+PONG", "PING")
	c.expect("-NOPERM User ann has no permissions to access one of the keys used as arguments", "XADD", "other", "*", "a", "b")
	// ann lacks the permission to create the stream.
	c.expect("-NOPERM User ann has no permissions to access one of the keys used as arguments", "XADD", "orders", "*", "a", "b")
	c.expect("+RESET", "RESET")
	c.expect("-NOAUTH Authentication required.", "PING")
	if got := c.do("HELLO", "3", "AUTH", "ann", "secret", "SETNAME", "me"); !strings.HasPrefix(got, "%7 $6 server $5 redis") {
		t.Error(got)
	}
	stranger := dial(t, address)
	stranger.expect("-ERR Protocol error: invalid bulk length", "AUTH", strings.Repeat("x", maxStrangeBulk+1))
}

// strict refuses anonymous clients.
type strict struct{ b *broker.Broker }

func (s strict) Authorize(who access.Principal, a access.Action, r access.Resource) error {
	if who.Name == "" {
		return access.ErrDenied
	}
	return s.b.Authorize(who, a, r)
}

func (strict) DescribesAll(access.Principal, string) bool { return false }

// CLIENT REPLY switches replies off, but the replies to earlier commands are still sent.
func TestQuietClients(t *testing.T) {
	address, _ := serve(t)
	c := dial(t, address)
	for _, cmd := range []string{
		"PING a", "CLIENT REPLY SKIP", "PING b", "PING c", "CLIENT REPLY OFF", "XADD s 1-1 a b", "PING d", "CLIENT REPLY ON", "XLEN s",
	} {
		c.send(strings.Fields(cmd)...)
	}
	for _, want := range []string{"$1 a", "$1 c", "+OK", ":1"} {
		if got := strings.Join(c.answer(), " "); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func TestSkipAppliesToAnyNextCommand(t *testing.T) {
	address, _ := serve(t)
	for _, skipped := range [][]string{{"RESET"}, {"CLIENT REPLY SKIP", "PING"}, {"CLIENT REPLY SKIP", "RESET"}} {
		c := dial(t, address)
		c.send("CLIENT", "REPLY", "SKIP")
		for _, line := range skipped {
			c.send(strings.Fields(line)...)
		}
		c.expect("$3 end", "PING", "end")
	}
}

func TestRefusedExecDiscardsTheTransaction(t *testing.T) {
	const aborted = "-EXECABORT Transaction discarded because of: "
	address, _ := serve(t)
	c := dial(t, address)
	c.do("WATCH", "k")
	c.do("SET", "k", "v")
	c.do("MULTI")
	c.expect(aborted+"wrong number of arguments for 'exec' command", "EXEC", "now")
	c.transact("*1 +PONG", "PING")
	c.do("SUBSCRIBE", "a")
	c.expect(aborted+"Can't execute 'exec': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context", "EXEC")
}

// TestPipelines: answers come in the order of the commands, whatever each waits for.
func TestPipelines(t *testing.T) {
	address, _ := serve(t)
	c := dial(t, address)
	var all []byte
	for range 3000 {
		all = append(all, encode("XADD", "s", "*", "a", strings.Repeat("x", 100))...)
	}
	for _, cmd := range []string{
		"XADD t 1-1 a b", "XADD t 1-1 a b", "PING", "XADD t * a b", "XLEN s", "XLEN t", "XGROUP CREATE t g 0",
		"XREADGROUP GROUP g c COUNT 1 STREAMS t >", "XACK t g 1-1", "XACK t g 1-1", "XPENDING t g",
	} {
		all = append(all, encode(strings.Fields(cmd)...)...)
	}
	go func() { _, _ = c.nc.Write(all) }()
	var last id
	for range 3000 {
		got := c.answer()
		i, ok := parseID([]byte(got[len(got)-1]), 0)
		if !ok || i.Compare(last) <= 0 {
			t.Fatalf("%q after %v", got, last)
		}
		last = i
	}
	c.answer()
	for _, want := range []string{
		"-ERR The ID specified in XADD is equal or smaller than the target stream top item", "+PONG", "", ":3000", ":2", "+OK",
		"*1 *2 $1 t *1 *2 $3 1-1 *2 $1 a $1 b", ":1", ":0", "*4 :0 $-1 $-1 *-1",
	} {
		if got := strings.Join(c.answer(), " "); want != "" && got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

// plainListener hides the concrete type of its connections, as TLS does.
type plainListener struct{ net.Listener }

func (l plainListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return struct{ net.Conn }{c}, err
}

// On sockets that the poller cannot read, clients can block and send more commands meanwhile,
// and their disconnects are detected.
func TestWaitingWithoutPoller(t *testing.T) {
	b, end := openBroker(t, vfs.NewMem())
	t.Cleanup(end)
	s := New(Options{Broker: b, Access: b})
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- s.Serve(plainListener{l}) }()
	t.Cleanup(func() {
		_ = l.Close()
		s.Shutdown(t.Context())
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	address := l.Addr().String()
	c, gone := dial(t, address), dial(t, address)
	c.do("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
	gone.send("XREADGROUP", "GROUP", "g", "gone", "BLOCK", "0", "STREAMS", "s", ">")
	awaitBlocked(address, 1, t)
	_ = gone.nc.Close()
	awaitBlocked(address, 0, t)
	waits := dial(t, address)
	waits.send("XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "STREAMS", "s", ">")
	awaitBlocked(address, 1, t)
	waits.send("PING")
	c.do("XADD", "s", "1-1", "a", "b")
	if got := strings.Join(waits.answer(), " "); got != "*1 *2 $1 s *1 *2 $3 1-1 *2 $1 a $1 b" {
		t.Error(got)
	}
	if got := strings.Join(waits.answer(), " "); got != "+PONG" {
		t.Error(got)
	}
}

// Another client can unblock a command, optionally with an error, or close its connection.
func TestUnblock(t *testing.T) {
	address, _ := serve(t)
	c, waits := dial(t, address), dial(t, address)
	id := strings.TrimPrefix(waits.do("CLIENT", "ID"), ":")
	for _, x := range []struct{ how, want string }{{"TIMEOUT", "*-1"}, {"ERROR", "-UNBLOCKED client unblocked via CLIENT UNBLOCK"}} {
		waits.send("XREAD", "BLOCK", "0", "STREAMS", "none", "$")
		awaitBlocked(address, 1, t)
		c.expect(":1", "CLIENT", "UNBLOCK", id, x.how)
		if got := strings.Join(waits.answer(), " "); got != x.want {
			t.Errorf("%s: %s", x.how, got)
		}
	}
	waits.send("XREAD", "BLOCK", "0", "STREAMS", "none", "$")
	awaitBlocked(address, 1, t)
	c.expect(":1", "CLIENT", "KILL", "ID", id)
	_ = waits.nc.SetReadDeadline(time.Now().Add(20 * time.Second))
	if _, err := waits.in.ReadByte(); err == nil {
		t.Error("a client that was killed is answered")
	}
}

// A queue is not a stream, and a topic's partitions are addressed by number.
func TestOtherKindsOfTopics(t *testing.T) {
	b, end := openBroker(t, vfs.NewMem())
	t.Cleanup(end)
	address, _ := serveOver(t, b, b)
	made := make(chan error, 1)
	b.DeclareQueue(nil, &broker.QueueSpec{Name: "q", Durable: true, Settings: queues.DefaultQueueSettings()},
		func(_ *queues.Queue, _ bool, err error) { made <- err })
	if err := <-made; err != nil {
		t.Fatal(err)
	}
	b.Metadata.CreateTopics(nil, []metadata.NewTopic{{Name: "three", Partitions: 3, Replication: -1}},
		false, func(r []metadata.TopicResult) { made <- r[0].Err })
	if err := <-made; err != nil {
		t.Fatal(err)
	}
	c := dial(t, address)
	c.expect("-"+errWrongType, "XADD", "q", "*", "a", "b")
	c.expect("+queue", "TYPE", "q")
	c.expect("+stream", "TYPE", "three")
	c.expect("$6 stream", "OBJECT", "ENCODING", "three")
	if got := c.do("XADD", "three", "*", "a", "b"); !strings.HasPrefix(got, "-WRONGTYPE 'three' is a topic with 3 partitions") {
		t.Error(got)
	}
	c.expect("$3 1-1", "XADD", "three:{2}", "1-1", "a", "b")
	c.expect(":1", "XLEN", "three:{2}")
	c.expect(":0", "XLEN", "three:{1}")
	if got := c.do("DEL", "three:{2}"); !strings.HasPrefix(got, "-ERR") {
		t.Error(got)
	}
	// If two keys map to one Kafka name, the later key gets a different name.
	c.expect("$3 1-1", "XADD", "a:b", "1-1", "x", "y")
	c.expect("$3 1-1", "XADD", "a.b", "1-1", "x", "y")
	if got := b.Metadata.Topic("a.b"); got == nil || got.Name != "a.b" || got.ID != b.Metadata.TopicOf("", "a:b").ID {
		t.Error("Kafka does not see a:b as a.b")
	}
}
