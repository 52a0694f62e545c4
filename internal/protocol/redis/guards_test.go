package redis

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// A name that is too long for the log format is refused before anything is written.
func TestLongNames(t *testing.T) {
	address, _ := serve(t)
	c := dial(t, address)
	c.do("XGROUP", "CREATE", "s", "g", "0", "MKSTREAM")
	c.do("XADD", "s", "1", "a", "b")
	for _, line := range []string{
		"XGROUP CREATE s ? 0", "XGROUP DESTROY s ?", "XGROUP CREATECONSUMER s g ?", "XREADGROUP GROUP g ? STREAMS s >",
		"XCLAIM s g ? 0 1", "XAUTOCLAIM s g ? 0 0", "XACKDEL s ? IDS 1 1",
	} {
		c.expect(
			"-ERR "+redisstream.ErrName.Error(),
			strings.Fields(strings.ReplaceAll(line, "?", strings.Repeat("x", redisstream.MaxNameLen+1)))...,
		)
	}
	c.expect("*1 *2 $1 s *1 *2 $3 1-0 *2 $1 a $1 b", "XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">")
}

// TestOddArguments replaces the arguments of valid commands with extreme values. Each gets a
// reply, and the log can still be replayed.
func TestOddArguments(t *testing.T) {
	fs := vfs.NewMem()
	t.Run("commands", func(t *testing.T) {
		b, end := openBroker(t, fs)
		t.Cleanup(end)
		address, _ := serveOver(t, b, b)
		c, d := dial(t, address), &dice{Rand: rand.New(rand.NewPCG(1, 2))}
		for i := range 4000 {
			args := strings.Fields(d.of(d.command(), d.command(), d.command(), d.setCommand()))
			if i%4 == 0 {
				args = args[:1+d.IntN(len(args))]
			} else if i%2 == 1 {
				args[d.IntN(len(args))] = d.of("", "-1", "0", "9223372036854775807", "-9223372036854775808", "4294967296", "(", "+", "~", "IDS", "\xff")
			}
			c.do(args...)
		}
		c.expect("+PONG", "PING")
	})
	_, end := openBroker(t, fs)
	end()
}

// Some uses of a command need a second permission, in addition to the one in the command table.
func TestSecondPermissions(t *testing.T) {
	b, end := openBroker(t, vfs.NewMem())
	t.Cleanup(end)
	for line, needs := range map[string]access.Action{
		"XACKDEL s g IDS 1 1": access.Consume, "SET v 1 GET": access.Consume, "EXPIRE s 100": access.Delete,
		"INCR v": access.Consume, "DECRBY v 0": access.Consume, "INCRBYFLOAT v 0": access.Consume,
	} {
		address, _ := serveOver(t, b, forbid{needs, access.Topic})
		c := dial(t, address)
		c.do("XADD", "s", "*", "a", "b")
		c.expect("-"+errNoAuth, strings.Fields(line)...)
	}
	if keys := keysOfRead(bytes.Fields([]byte("XREADGROUP GROUP streams c STREAMS secret >"))); len(keys) != 1 || string(keys[0]) != "secret" {
		t.Errorf("permissions are checked for %q", keys)
	}
}

// MAXCOUNT and MAXSIZE apply across all streams, and a group keeps the undelivered entries.
func TestReadBounds(t *testing.T) {
	address, _ := serve(t)
	c := dial(t, address)
	for _, key := range []string{"s", "t"} {
		c.do("XGROUP", "CREATE", key, "g", "0", "MKSTREAM")
		for range 3 {
			c.do("XADD", key, "*", "field", "b")
		}
	}
	for _, x := range []struct {
		line string
		want int
	}{
		{"XREAD MAXCOUNT 4 STREAMS s t 0 0", 4},
		{"XREAD COUNT 2 MAXCOUNT 3 STREAMS s t 0 0", 3},
		{"XREAD MAXSIZE 1 STREAMS s t 0 0", 1},
		{"XREADGROUP GROUP g c MAXSIZE 1 STREAMS s t > >", 1},
		{"XREADGROUP GROUP g c MAXCOUNT 3 STREAMS s t > >", 3},
		{"XREADGROUP GROUP g c STREAMS s t > >", 2},
		{"XREADGROUP GROUP g c MAXCOUNT 5 STREAMS s t 0 0", 5},
	} {
		if got := c.do(strings.Fields(x.line)...); strings.Count(got, "field") != x.want {
			t.Errorf("%s: %s, want %d entries", x.line, got, x.want)
		}
	}
}

func TestStatistics(t *testing.T) {
	address, _ := serve(t)
	c := dial(t, address)
	for _, line := range []string{"XADD", "CONFIG RESETSTAT", "XADD s 1 a b", "XADD s 1 a b", "XADD", "XPENDING s g"} {
		c.do(strings.Fields(line)...)
	}
	got := c.do("INFO", "all")
	for _, want := range []string{
		`cmdstat_xadd:calls=2,.*,rejected_calls=1,failed_calls=1\r`,
		`errorstat_ERR:count=2\r`,
		`total_error_replies:3\r`,
	} {
		if !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("no %s in %s", want, got)
		}
	}
}

// A pipeline creates streams while its earlier appends are in flight.
func TestPipelineCreatesStreams(t *testing.T) {
	address, _ := serve(t)
	c := dial(t, address)
	var all []byte
	for i := range 10 {
		all = append(all, encode("XADD", fmt.Sprint("s", i), "1", "a", "b")...)
	}
	if _, err := c.nc.Write(all); err != nil {
		t.Fatal(err)
	}
	for range 10 {
		if got := c.answer(); got[len(got)-1] != "1-0" {
			t.Error(got)
		}
	}
}

// If a transaction's XADD is refused, its XACK is not applied.
func TestRefusedAppendKeepsTheAck(t *testing.T) {
	b, end := openBroker(t, vfs.NewMem())
	t.Cleanup(end)
	made := make(chan error, 1)
	b.Metadata.CreateTopics(nil, []metadata.NewTopic{{Name: "out", Partitions: 1, Replication: -1}},
		false, func(r []metadata.TopicResult) { made <- r[0].Err })
	if err := <-made; err != nil {
		t.Fatal(err)
	}
	address, _ := serveOver(t, b, b)
	c := dial(t, address)
	for _, line := range []string{
		"XGROUP CREATE in g 0 MKSTREAM", "XADD in 1 a b", "XREADGROUP GROUP g c STREAMS in >",
		"MULTI", "XADD out * a " + strings.Repeat("x", 2<<20), "XACK in g 1",
	} {
		c.do(strings.Fields(line)...)
	}
	c.expect("-EXECABORT Transaction discarded because of: Elements are too large to be stored", "EXEC")
	c.expect(":1", "XACK", "in", "g", "1")
}
