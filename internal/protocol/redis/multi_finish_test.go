package redis

import (
	"bytes"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// crashesOf runs a transaction, and returns what a power cut after each of its syncs would leave. OUT in the commands
// stands for a stream in another shard than "in". contents describes all keys.
func crashesOf(t *testing.T, commands string) (crashes []*vfs.MemFS, contents func(*client) string, before, after string) {
	disk := &crashingDisk{MemFS: vfs.NewCrashableMem()}
	b, end := openBroker(t, disk)
	t.Cleanup(end)
	address, _ := serveOver(t, b, b)
	c := dial(t, address)
	c.doAll("SET value old", "SET n 5", "ZADD due 1 a 2 b 3 c", "XADD in 1-1 a old",
		"XGROUP CREATE in g 0", "XREADGROUP GROUP g c STREAMS in >")
	out := strings.NewReplacer("OUT", streamInAnotherShard(b, c))
	contents = func(c *client) (all string) {
		for _, read := range []string{
			"MGET value n other", "EXPIRETIME value", "ZRANGE due 0 -1 WITHSCORES", "XRANGE in - +", "XRANGE OUT - +", "XRANGE new - +",
			"XPENDING in g", "XPENDING in h",
		} {
			all += c.do(strings.Fields(out.Replace(read))...) + "; "
		}
		return all
	}
	before = contents(c)
	disk.record(true)
	c.transact("*", strings.Split(out.Replace(commands), ";")...)
	return disk.record(false), contents, before, contents(c)
}

func TestACrashKeepsAllOfATransactionOrNothing(t *testing.T) {
	t.Parallel()
	for _, commands := range []string{
		"XADD in 2-1 a job;INCR n",
		"XADD in 2-* a job;XADD OUT 2-* a job;XADD new 2-* a job;XADD in 2-* a job;INCRBY n 2;ZINCRBY due 1 a",
		"INCR n;ZPOPMIN due;XACK in g 1-1;XADD OUT 2-* a job;ZREMRANGEBYRANK due 0 0",
		"XADD in 2-1 a job;XLEN in;XDEL in 2-1;XDEL in 1-1;INCR n",
		"XRANGE in - +;DEL in;XADD in 1-* a job;INCR n",
		"INCR n;XADD in 2-1 a job;DEL in value missing;SET in text",
		"INCR n;SET value new NX;DEL value;SET other 1 NX;INCR other",
		"XADD in 1-1 a low;INCR value;ZADD n 1 a;INCR n;XADD OUT 2-* a job",
		"INCR n;SETNX other 1;INCR n;INCR other;SETNX value new;INCR n;SET value 1;INCR value;DECRBY other 5;XADD in 2-1 a job",
		"XADD OUT 2-1 a job;EXPIREAT value 9999999999;XTRIM in MAXLEN 0",
		"XSETID in 7-1;XGROUP CREATE in h 0;XCLAIM in g d 0 1-1;XADD in 7-* a job;INCR n",
	} {
		t.Run(commands, func(t *testing.T) {
			t.Parallel()
			crashes, contents, before, after := crashesOf(t, commands)
			finished := int64(0)
			for i, fs := range crashes {
				c, b := restartBroker(t, fs)
				if got := contents(c); got != after && got != before {
					t.Errorf("after sync %d of %d\n   got %s\nbefore %s\n after %s", i+1, len(crashes), got, before, after)
				}
				_, n := b.Intents.Counts()
				finished += n
			}
			if finished == 0 {
				t.Error("no crash has interrupted the transaction")
			}
		})
	}
}

func TestWritesToStringsOverlap(t *testing.T) {
	t.Parallel()
	const keys = 2 * overlapWindow
	disk := &crashingDisk{MemFS: vfs.NewCrashableMem()}
	b, end := openBroker(t, disk)
	t.Cleanup(end)
	tasks := &countedTasks{}
	address, _ := serveOver(t, b, b, func(s *Server) { s.opts.Tasks = tasks })
	c := dial(t, address)
	c.doAll("XADD s 1-1 a b")
	commands, want, read := []string{"INCR first"}, fmt.Sprintf("*%d :1", 2*keys+3), []string{"MGET"}
	for i := range keys {
		commands = append(commands, fmt.Sprintf("INCRBY k%d %[1]d", i), fmt.Sprintf("INCR k%d", i))
		want, read = want+fmt.Sprintf(" :%d :%d", i, i+1), append(read, fmt.Sprint("k", i))
	}
	disk.record(true)
	c.transact(want+" -"+errWrongType+" $3 2-1", append(commands, "SET s text", "XADD s 2-1 a b")...)
	crashes, after := disk.record(false), c.do(read...)
	if n := tasks.started.Load(); n < keys {
		t.Errorf("%d of %d keys were written by tasks", n, keys)
	}
	for _, at := range []int{len(crashes) / 4, len(crashes) / 2, 3 * len(crashes) / 4} {
		if c := restart(t, crashes[at]); c.do("EXISTS", "first") == ":1" {
			c.expect(after, read...)
		}
	}
}

type countedTasks struct {
	clock.Goroutines
	started atomic.Int64
}

func (c *countedTasks) Go(task func()) {
	c.started.Add(1)
	go task()
}

// interrupted returns a disk on which a transaction has only its first commit.
func interrupted(t *testing.T, commands string) (fs *vfs.MemFS, contents func(*client) string, after string) {
	crashes, contents, before, after := crashesOf(t, commands)
	first := slices.IndexFunc(crashes, func(fs *vfs.MemFS) bool { return contents(restart(t, fs.CrashClone(vfs.CrashCloneCfg{}))) != before })
	return crashes[first], contents, after
}

func TestACrashOfTheFinisherRepeatsNoStep(t *testing.T) {
	t.Parallel()
	fs, contents, after := interrupted(t, "INCR n;XADD in 2-* a job;XADD OUT 2-* a job;INCR n;ZPOPMIN due;INCR other")
	disk := &crashingDisk{MemFS: fs}
	b, end := openBroker(t, disk)
	t.Cleanup(end)
	disk.record(true)
	address, _ := serveOver(t, b, b)
	contents(dial(t, address))
	for i, fs := range disk.record(false) {
		if got := contents(restart(t, fs)); got != after {
			t.Errorf("after the finisher's sync %d\n got %s\nwant %s", i+1, got, after)
		}
	}
}

// The node starts two minutes later.
func TestALateWriteKeepsItsExpiryTime(t *testing.T) {
	fs, _, _ := interrupted(t, "INCR n;SETEX other 60 job;EXPIRE value 60")
	b, end := openBroker(t, fs, func(o *broker.Options) { o.Clock = laterClock{clock.System()} })
	t.Cleanup(end)
	address, _ := serveOver(t, b, b)
	dial(t, address).expect("*3 $1 6 $-1 $-1", "MGET", "n", "other", "value")
}

// heldTasks starts its tasks once it is released.
type heldTasks struct {
	clock.Goroutines
	released chan struct{}
}

func (h heldTasks) Go(task func()) {
	go func() {
		<-h.released
		task()
	}()
}

// run runs commands in a session without a connection, and returns their replies.
func run(server *Server, commands string) string {
	s, memory := newSession(server, noPeer{}, access.Principal{}), server.opts.Budget.Open("client", nil, func() {})
	defer memory.Close()
	s.memory, s.broken = memory.Answers.NewReservation(), func() error { return nil }
	for line := range strings.SplitSeq(commands, ";") {
		s.exec(bytes.Fields([]byte(line)))
	}
	s.close()
	return strings.Join(strings.Fields(string(s.B)), " ")
}

func skippedKeys(t *testing.T, b *broker.Broker) (keys string) {
	steps, err := broker.AwaitValueContext(t.Context(), b.Items.SkippedSteps)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range steps {
		keys += s.Key
	}
	return keys
}

// A client that no lock excludes writes between the crash and the finisher.
func TestALateStepTakesOnlyWhatWasThere(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ late, meanwhile, check, want, skipped string }{
		{"SET value late", "SET value newer", "GET value", "$5 newer", ""},
		{strings.Repeat("SET other late;INCR third;", leastOverlapped/2) + "SET value late", "SET value newer", "MGET value other", "*2 $5 newer $4 late", ""},
		{"DEL value", "SET value newer", "GET value", "$5 newer", ""},
		{"DEL other", "ZADD other 1 newer", "ZCARD other", ":1", ""},
		{"ZPOPMIN due", "ZADD due 0 newer", "ZRANGE due 0 -1", "*3 $5 newer $1 b $1 c", ""},
		{"ZADD due 0 own;ZREMRANGEBYRANK due 0 1", "ZADD due -1 newer", "ZRANGE due 0 -1", "*3 $5 newer $1 b $1 c", ""},
		{"ZREM due a newer", "ZADD due 0 newer", "ZRANGE due 0 -1", "*3 $5 newer $1 b $1 c", ""},
		{"DEL due", "ZADD due 0 newer", "ZRANGE due 0 -1", "*1 $5 newer", ""},
		{"SET due text", "ZADD due 0 newer", "ZCARD due", ":4", "due"},
		{"XTRIM in MAXLEN 0", "XADD in 2-1 a b", "XRANGE in - +", "*1 *2 $3 2-1 *2 $1 a $1 b", ""},
		{"DEL in", "XADD in 2-1 a b", "XRANGE in - +", "*1 *2 $3 2-1 *2 $1 a $1 b", ""},
		{"DEL in", "DEL in;XGROUP CREATE in h 0 MKSTREAM", "EXISTS in", ":1", ""},
		{"DEL new", "XADD new 2-1 a b", "XLEN new", ":1", ""},
		{"XADD in 2-1 a b", "DEL in", "XLEN in", ":1", ""},
	} {
		t.Run(c.late+" after "+c.meanwhile, func(t *testing.T) {
			t.Parallel()
			fs, _, _ := interrupted(t, "INCR n;"+c.late+";INCR n")
			b, end := openBroker(t, fs)
			t.Cleanup(end)
			tasks := heldTasks{released: make(chan struct{})}
			held := New(Options{Broker: b, Access: b, Tasks: tasks, Logger: slog.New(slog.DiscardHandler)})
			defer held.Shutdown(t.Context())
			held.finishers.resume()
			if got := run(held, "GET n;"+c.meanwhile); !strings.HasPrefix(got, "$1 6") || strings.Contains(got, "-ERR") {
				t.Error(got)
			}
			close(tasks.released)
			address, _ := serveOver(t, b, b)
			client := dial(t, address)
			client.expect(c.want, strings.Fields(c.check)...)
			client.expect("$1 7", "GET", "n")
			if got := skippedKeys(t, b); got != c.skipped {
				t.Errorf("reported: %q, want %q", got, c.skipped)
			}
		})
	}
}

func TestAFinisherHasOnlyItsUsersRights(t *testing.T) {
	fs, _, _ := interrupted(t, "INCR n;XADD in 2-1 a job;ZREM due a")
	b, end := openBroker(t, fs)
	t.Cleanup(end)
	address, _ := serveOver(t, b, forbid{access.Produce, access.Topic})
	dial(t, address).transact("*2 :1 :3", "XLEN in", "ZCARD due")
	if got := skippedKeys(t, b); got != "in" {
		t.Errorf("reported: %q", got)
	}
}

// A stream is deleted after the transaction has found it. The session cannot go on, and keeps its locks for a finisher.
func TestATemporaryErrorLeavesTheRestToAFinisher(t *testing.T) {
	got, c := interleave(t, []string{"XADD s 1-1 a b", "XADD at 1-1 a b"},
		[]string{"INCR n", "XADD s 2-1 a b", "XADD at 2-1 a b", "SET k 1", "PUBLISH news 1"}, "at", "DEL s")
	if replies := strings.Split(got, " -"); len(replies) < 4 || !strings.HasPrefix(got, "*5 :1 -ERR "+errDelayed.Error()) ||
		!strings.Contains(replies[len(replies)-2], errDelayed.Error()) || replies[len(replies)-1] != errorText(errHalted) {
		t.Errorf("EXEC gives %s", got)
	}
	c.expect("$1 1", "GET", "k")
	c.transact("*3 $1 1 :1 :2", "GET n", "XLEN s", "XLEN at")
}

func TestAMissingRightRefusesTheWholeTransaction(t *testing.T) {
	b, end := openBroker(t, vfs.NewMem())
	t.Cleanup(end)
	address, _ := serveOver(t, b, b)
	owner := dial(t, address)
	owner.doAll("XGROUP CREATE s g 0 MKSTREAM", "XADD s 1-1 a b", "ZADD z 1 a", "SET text 1")
	for action, commands := range map[access.Action][]string{
		access.Consume: {"INCR n", "SET text 2 GET", "ZPOPMIN z", "ZINCRBY z 1 a"},
		access.Create:  {"XGROUP CREATE new g 0 MKSTREAM", "XADD new * a b"},
		access.Delete:  {"EXPIRE s 100", "EXPIRE z 100", "SET z text"},
	} {
		address, _ := serveOver(t, b, forbid{action, access.Topic})
		c := dial(t, address)
		for _, command := range commands {
			c.transact("-EXECABORT", "SET first 1", command, "SET last 1")
		}
		c.transact("*2 +OK :1", "SET text 1", "EXPIRE text 100")
		if action == access.Create {
			c.transact("-EXECABORT", "XREADGROUP GROUP g c NOACK STREAMS s >", "XADD new * a b")
		}
	}
	owner.expect(":0", "EXISTS", "first", "last")
}

func TestDELOfSeveralKeysIsAllOrNothing(t *testing.T) {
	disk := &crashingDisk{MemFS: vfs.NewCrashableMem()}
	b, end := openBroker(t, disk)
	t.Cleanup(end)
	address, _ := serveOver(t, b, b)
	c := dial(t, address)
	c.doAll("SET a 1", "ZADD b 1 x", "XADD c * a b", "WATCH d")
	disk.record(true)
	c.expect(":3", "DEL", "a", "b", "missing", "c")
	var remaining []string
	for _, fs := range disk.record(false) {
		remaining = append(remaining, restart(t, fs).do("EXISTS", "a", "b", "c"))
	}
	if got := strings.TrimPrefix(strings.Join(slices.Compact(remaining), ""), ":3"); got != ":0" {
		t.Errorf("the crashes leave %v keys", remaining)
	}
	dial(t, address).doAll("SET d 1")
	c.transact("*-1", "GET d")
}

func TestTransactionsAtADataNodeAndAGateway(t *testing.T) {
	addresses := serveAtBothNodes(t)
	var clients sync.WaitGroup
	for _, address := range addresses {
		c := dial(t, address)
		clients.Go(func() {
			for range 10 {
				c.transact("*4 $", "XADD a * a b", "XADD b * a b", "INCR n", "SET n 0 NX")
			}
		})
	}
	clients.Wait()
	dial(t, addresses[1]).transact("*3 :20 :20 $2 20", "XLEN a", "XLEN b", "GET n")
}

func TestProgressOfABundle(t *testing.T) {
	x := steps{first: 7, gathered: []gatheredStep{{number: 2, shard: 1}, {number: 3, shard: 2}, {number: 5, shard: 1}, {number: 6, shard: 3}}}
	for id, want := range map[record.ShardID][]uint32{1: {0, 1, 2, 4, 5}, 2: {0, 1, 3, 4}, 3: {0, 1, 4, 6}} {
		p, got := x.withBundle(id), []uint32(nil)
		for n := range uint32(9) {
			if p.Has(n) {
				got = append(got, n)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("shard %d: %v, want %v", id, got, want)
		}
	}
}

func FuzzDecodeIntent(f *testing.F) {
	x := &storedIntent{
		user: access.Principal{Name: "ann"}, at: 1, steps: []storedStep{{number: 1, args: [][]byte{[]byte("del"), []byte("k")}}},
		values: []valueBound{{key: []byte("k"), revision: 2}}, streams: []streamBound{{key: []byte("k"), partition: 3}},
	}
	f.Add(codec.AppendFields(nil, x.fields))
	f.Fuzz(func(t *testing.T, b []byte) {
		x, err := decodeIntent(b)
		if err != nil {
			return
		}
		again := codec.AppendFields(nil, x.fields)
		if y, err := decodeIntent(again); err != nil || !bytes.Equal(codec.AppendFields(nil, y.fields), again) {
			t.Errorf("%x changes when it is decoded again: %v", b, err)
		}
	})
}
