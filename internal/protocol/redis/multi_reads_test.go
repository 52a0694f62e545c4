package redis

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// In each case a client that no lock excludes acts between the two halves of a transaction. The stream s starts with the
// entries 1-1 and 2-1, and the string k with "old".
func TestATransactionRemovesOnlyWhatItHasRead(t *testing.T) {
	const add, changed = "XADD s 3-1 a b", "CHANGED"
	for _, c := range []struct{ name, watch, first, meanwhile, second, exec, check, want string }{
		{"a drain", "", "XRANGE s 2 +", add, "XTRIM s MAXLEN 0", "*1 2-1 :0 :2", "XRANGE s - +", "*1 3-1"},
		{"an approximate drain", "", "XLEN s", add, "XTRIM s MAXLEN ~ 0", ":2 :0 :2", "XLEN s", ":1"},
		{"a trim that keeps some", "", "XLEN s", add, "XTRIM s MAXLEN 1", ":2 :0 :1", "XRANGE s - +", "*2 2-1 3-1"},
		{"a trim that keeps all", "", "XLEN s", add, "XTRIM s MAXLEN 2", ":2 :0 :0", "XLEN s", ":3"},
		{"a trim by a future id", "", "XLEN s", add, "XTRIM s MINID 9", ":2 :0 :2", "XRANGE s - +", "*1 3-1"},
		{"a trim by XADD", "", "XLEN s", add, "XADD s MAXLEN 1 4-1 a b", ":2 :0 $3 4-1", "XRANGE s - +", "*2 3-1 4-1"},
		{"a group's read", "", "XREADGROUP GROUP g c COUNT 1 STREAMS s >", add, "XTRIM s MAXLEN 0", "*1 *2 $1 s *1 1-1 :0 :2", "XLEN s", ":1"},
		{"a watched stream", "s", "PING", add, "XTRIM s MAXLEN 0", "+PONG :0 :2", "XLEN s", ":1"},
		{"a new stream", "", "XLEN n", "XADD n 1-1 a b", "XTRIM n MAXLEN 0", ":0 :0 :0", "XLEN n", ":1"},
		{
			"later reads", "", "XLEN s", add, "XLEN s;XRANGE s 2 +;XREVRANGE s + 2;XREAD STREAMS s 2-1;XREAD STREAMS s +;XTRIM s MAXLEN 0;XLEN s",
			":2 :0 :2 *1 2-1 *1 2-1 *-1 *1 *2 $1 s *1 2-1 :2 :0", "XLEN s", ":1",
		},
		{"a trim without a read", "", "PING", add, "XTRIM s MAXLEN 0", "+PONG :0 :3", "XLEN s", ":0"},
		{"own entries", "", "XLEN s", "PING", add + ";XADD s 4-1 a b;XTRIM s MAXLEN 1;XLEN s;DEL s", ":2 :0 $3 3-1 $3 4-1 :3 :1 :1", "EXISTS s", ":0"},
		{
			"repeated entries", "", "XLEN s", "PING", "XADD s IDMP p 1 * a b;XADD s 1-1 a b;XADD s IDMP p 1 * a b;DEL s",
			"", "EXISTS s", ":0",
		},
		{"a refused entry after another's", "", "XLEN s", add, "XADD s 1-1 a b;DEL s", "", "XRANGE s - +", "*1 3-1"},
		{"own entries after another's", "", "XLEN s", add, "XADD s 4-1 a b;XTRIM s MAXLEN 0", ":2 :0 $3 4-1 :2", "XRANGE s - +", "*2 3-1 4-1"},
		{"the same by id", "", "XLEN s", add, "XADD s 4-1 a b;XTRIM s MINID 4", ":2 :0 $3 4-1 :2", "XRANGE s - +", "*2 3-1 4-1"},
		{"a stream is deleted", "", "XLEN s", add, "DEL s", ":2 :0 :1", "XRANGE s - +", "*1 3-1"},
		{"a string is taken", "", "GET k", "SET k new", "DEL k", "$3 old :0 " + changed, "GET k", "$3 new"},
		{"a string is taken twice", "", "GET k", "DEL k", "DEL k", "$3 old :0 " + changed, "GET k", "$-1"},
		{"a new counter is reset", "", "MGET n", "INCR n", "SET n 0", "*1 $-1 :0 " + changed, "GET n", "$1 1"},
		{"own writes", "", "MGET k n z", "PING", "INCR n;ZADD z 1 a;DEL k k n z", "*3 $3 old $-1 $-1 :0 :1 :1 :3", "EXISTS k n z", ":0"},
	} {
		t.Run(c.name, func(t *testing.T) {
			setup := []string{"XADD s 1-1 a b", "XADD s 2-1 a b", "XGROUP CREATE s g 0", "SET k old"}
			if c.watch != "" {
				setup = append(setup, "WATCH "+c.watch)
			}
			short := strings.NewReplacer("*2 $3 ", "", " *2 $1 a $1 b", "", "-"+errorText(errChangedSinceRead), changed)
			exec, client := interleave(t, setup, strings.Split(c.first+";EXISTS at;"+c.second, ";"), "at", c.meanwhile)
			_, exec, _ = strings.Cut(exec, " ")
			if c.exec != "" && short.Replace(exec) != c.exec {
				t.Errorf("EXEC gives %q, want %q", short.Replace(exec), c.exec)
			}
			if got := short.Replace(client.do(strings.Fields(c.check)...)); got != c.want {
				t.Errorf("%s gives %q, want %q", c.check, got, c.want)
			}
		})
	}
}

func TestADrainKeepsWhatAnOpenKafkaTransactionHides(t *testing.T) {
	c, x := newTransactionalStream(t)
	x.write("open")
	c.doAll("XADD s * value hidden")
	c.transact("*2 *0 :1", "XRANGE s - +", "DEL s")
	c.transact("*2 *0 :0", "XRANGE s - +", "XTRIM s MAXLEN 0")
	x.end(true)
	c.expectEntries("open hidden")
}

func TestAKafkaTransactionEndsJustBeforeATrim(t *testing.T) {
	b, end := openBroker(t, vfs.NewMem())
	t.Cleanup(end)
	_, x := transactionalStream(t, b)
	between := &interloper{Authorizer: b, key: "at"}
	address, _ := serveOver(t, b, between)
	c := dial(t, address)
	x.write("first").end(true)
	c.doAll("XTRIM s MAXLEN 0", "XADD s * value read")
	x.write("later")
	c.doAll("MULTI", "XLEN s", "XTRIM s MAXLEN 0", "XTRIM at MAXLEN 0")
	between.run.Store(new(func() { x.end(true) }))
	c.expect("*3 :1 :1 :0", "EXEC")
	c.expectEntries("later")
}
