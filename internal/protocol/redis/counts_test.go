package redis

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/txn"
)

// transactor writes to the stream "s" as a transactional Kafka producer does.
type transactor struct {
	t        *testing.T
	b        *broker.Broker
	id       string
	reply    txn.Reply
	sequence int32
}

func newTransactor(t *testing.T, b *broker.Broker, id string) *transactor {
	x := &transactor{t: t, b: b, id: id}
	x.call(func(done func(txn.Reply, error)) {
		b.Groups.InitTransactions(&txn.Init{ID: id, Timeout: 600_000, Producer: -1, Epoch: -1}, done)
	})
	return x
}

func (x *transactor) call(start func(done func(txn.Reply, error))) {
	x.t.Helper()
	answer := make(chan error, 1)
	start(func(r txn.Reply, err error) { x.reply, x.sequence = r, 0; answer <- err })
	if err := <-answer; err != nil {
		x.t.Fatal(err)
	}
}

func (x *transactor) write(values ...string) *transactor {
	x.t.Helper()
	h := record.Template(record.None)
	h.Attributes |= 1 << 4 // transactional
	h.ProducerID, h.ProducerEpoch, h.BaseSequence = x.reply.Producer, x.reply.Epoch, x.sequence
	var builder record.Builder
	builder.Reset(h)
	for _, v := range values {
		builder.Add(record.Record{Timestamp: 1, Value: []byte(v)})
	}
	batch, err := builder.AppendTo(nil)
	if err != nil {
		x.t.Fatal(err)
	}
	answer := make(chan error, 1)
	x.b.Metadata.TopicOf("", "s").Partitions[0].AppendIn(&shard.Append{Batch: batch, Done: func(a *shard.Append) { answer <- a.Err }}, x.id)
	if err := <-answer; err != nil {
		x.t.Fatal(err)
	}
	x.sequence += int32(len(values))
	return x
}

// end returns once the marker is in the log.
func (x *transactor) end(commit bool) {
	x.t.Helper()
	p := x.b.Metadata.TopicOf("", "s").Partitions[0]
	appended := make(chan struct{}, 1)
	log, err := p.Log()
	if err != nil {
		x.t.Fatal(err)
	}
	x.b.NewWaiter(func() { appended <- struct{}{} }).Wait([]shard.Interest{{Partition: p, Seen: log.HighWatermark()}}, 1, forever)
	x.call(func(done func(txn.Reply, error)) {
		x.b.Groups.EndTransaction(&txn.End{ID: x.id, Producer: x.reply.Producer, Epoch: x.reply.Epoch, Commit: commit, Bumps: true}, done)
	})
	<-appended
}

// transactionalStream returns a client and a producer of the stream "s", which has the group "g".
func transactionalStream(t *testing.T, b *broker.Broker) (*client, *transactor) {
	address, _ := serveOver(t, b, b)
	c := dial(t, address)
	c.do("XGROUP", "CREATE", "s", "g", "0", "MKSTREAM")
	return c, newTransactor(t, b, "first")
}

func newTransactionalStream(t *testing.T) (*client, *transactor) {
	b, end := openBroker(t, vfs.NewMem())
	t.Cleanup(end)
	return transactionalStream(t, b)
}

// expectEntries fails unless the stream "s" has exactly these values, and XLEN and XINFO agree.
func (c *client) expectEntries(values string) {
	c.tb.Helper()
	c.send("XRANGE", "s", "-", "+")
	lines, got := c.answer(), []string{}
	for i, l := range lines {
		if l == "value" {
			got = append(got, lines[i+2])
		}
	}
	if strings.Join(got, " ") != values {
		c.tb.Errorf("the stream has %q, want %q", got, values)
	}
	length := ":" + formatUint(uint64(len(got)))
	c.expect(length, "XLEN", "s")
	c.expectPart("length "+length+" ", "XINFO", "STREAM", "s")
}

func (c *client) expectPart(part string, args ...string) {
	c.tb.Helper()
	if got := c.do(args...); !strings.Contains(got+" ", part) {
		c.tb.Errorf("%s\n got %q\nwant %q in it", strings.Join(args, " "), got, part)
	}
}

func TestMarkersAreNotEntries(t *testing.T) {
	c, x := newTransactionalStream(t)
	for _, v := range []string{"a", "b", "c"} {
		x.write(v).end(true)
	}
	c.expectEntries("a b c")
	c.expectPart("entries-added :3 ", "XINFO", "STREAM", "s")
	c.expectPart("entries-read $-1 $3 lag :3 ", "XINFO", "GROUPS", "s")
	c.do("XREADGROUP", "GROUP", "g", "c", "COUNT", "2", "STREAMS", "s", ">")
	c.expectPart("entries-read :2 $3 lag :1 ", "XINFO", "GROUPS", "s")
	c.do("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">")
	c.expectPart("entries-read :3 $3 lag :0 ", "XINFO", "GROUPS", "s")
	c.expect(":2", "XTRIM", "s", "MAXLEN", "1")
	c.expectEntries("c")
	c.expectPart("entries-added :3 ", "XINFO", "STREAM", "s")
	c.expectPart("entries-read :3 $3 lag :0 ", "XINFO", "GROUPS", "s")
	c.expect("+OK", "XSETID", "s", "99999999999999-0", "ENTRIESADDED", "1")
	c.expectPart("entries-added :1 ", "XINFO", "STREAM", "s")
}

func TestAbortedRecordsAreNotEntries(t *testing.T) {
	c, x := newTransactionalStream(t)
	y := newTransactor(t, x.b, "second")
	x.write("lost", "lost")
	y.write("a")
	c.do("XADD", "s", "*", "value", "b")
	x.write("lost").end(false)
	y.write("c").end(true)
	x.write("lost").end(false)
	c.expectEntries("a b c")
	c.do("XADD", "s", "MAXLEN", "3", "*", "value", "d")
	c.expectEntries("b c d")
	x.write("lost").end(false)
	y.write("e").end(true)
	for _, v := range []string{"f", "g"} { // one pipeline
		c.send("XADD", "s", "MAXLEN", "4", "*", "value", v)
	}
	c.answer()
	c.answer()
	c.expectEntries("d e f g")
	c.do("XREADGROUP", "GROUP", "g", "c", "COUNT", "1", "STREAMS", "s", ">")
	c.do("XREADGROUP", "GROUP", "g", "c", "COUNT", "2", "NOACK", "STREAMS", "s", ">")
	c.expect(":2", "XTRIM", "s", "MAXLEN", "0", "ACKED")
	c.expectEntries("d g")
	c.expectPart("entries-added :7 ", "XINFO", "STREAM", "s")
	c.expect(":2", "XTRIM", "s", "MINID", "99999999999999")
	c.expectEntries("")
}

func TestOpenTransactionIsNotCountedOrTrimmed(t *testing.T) {
	c, x := newTransactionalStream(t)
	c.do("XADD", "s", "*", "value", "a")
	c.do("XADD", "s", "*", "value", "b")
	x.write("c", "d")
	c.expectEntries("a b")
	c.expectPart("lag :2 ", "XINFO", "GROUPS", "s")
	c.expect(":1", "XTRIM", "s", "MAXLEN", "1")
	c.expectEntries("b")
	c.expect(":1", "XTRIM", "s", "MAXLEN", "0")
	x.end(true)
	c.expectEntries("c d")
	c.expect(":1", "XTRIM", "s", "MAXLEN", "1")
	c.expectEntries("d")
}

// The first run leaves a log without recorded gaps, as older versions do. Counts must be right
// after a restart.
func TestCountsAfterRestart(t *testing.T) {
	fs := vfs.NewMem()
	for _, step := range []func(*client, *transactor){
		func(_ *client, x *transactor) {
			x.write("a", "b").end(true)
			x.write("lost").end(false)
			x.write("c").end(true)
		},
		func(c *client, x *transactor) {
			c.expectEntries("a b c")
			c.expect(":2", "XTRIM", "s", "MAXLEN", "1")
			x.write("d").end(true)
		},
		func(c *client, _ *transactor) {
			c.expectEntries("c d")
			c.expectPart("entries-added :4 ", "XINFO", "STREAM", "s")
			c.do("XADD", "s", "MAXLEN", "2", "*", "value", "e")
			c.expectEntries("d e")
		},
	} {
		t.Run("", func(t *testing.T) {
			b, end := openBroker(t, fs)
			t.Cleanup(end)
			step(transactionalStream(t, b))
		})
	}
}
