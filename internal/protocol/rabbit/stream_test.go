package rabbit_test

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/record"
)

// stream declares a stream.
func (p *peer) stream(channel uint16, name string, more func(field.Table) field.Table) {
	p.tb.Helper()
	args := field.Table(nil).AppendString("x-queue-type", "stream")
	if more != nil {
		args = more(args)
	}
	p.queue(channel, wire.QueueDeclare{Queue: []byte(name), Durable: true, Arguments: args})
}

// read begins a consumer of a stream.
func (p *peer) read(channel uint16, name string, prefetch uint16, args field.Table) {
	p.tb.Helper()
	p.send(channel, &wire.BasicQos{PrefetchCount: prefetch})
	expect[wire.BasicQosOk](p, channel)
	p.consume(channel, name, func(m *wire.BasicConsume) { m.Arguments = args })
}

// streamed reads a delivery and checks its tag, offset and body.
func (p *peer) streamed(channel uint16, tag uint64, offset int64, body string) field.Properties {
	p.tb.Helper()
	m := expect[wire.BasicDeliver](p, channel)
	props, got := p.content(channel)
	v, _ := props.Headers.Get(argOffset)
	o, ok := v.Int()
	if m.DeliveryTag != tag || !ok || o != offset || got != body || m.Redelivered {
		p.tb.Fatalf("tag %d, offset %d, %q instead of %d, %d, %q", m.DeliveryTag, o, got, tag, offset, body)
	}
	return props
}

func from(o string) field.Table { return field.Table(nil).AppendString(argOffset, o) }

func numbered(n int) []string {
	list := make([]string, n)
	for i := range list {
		list[i] = fmt.Sprint("m", i)
	}
	return list
}

// A stream larger than the prefetch count, one read or one turn is delivered in order from the
// requested offset, including messages published later.
func TestStreamsAreReadWhole(t *testing.T) {
	s := server(t, openBroker(t), nil)
	p := open(t, s)
	p.channel(1)
	p.stream(1, "s", nil)
	const n = 3000
	p.put("s", numbered(n)...)
	for _, prefetch := range []uint16{1, 7, 1000, 65535} {
		p.channel(2)
		p.read(2, "s", prefetch, field.Table(nil).AppendInt(argOffset, 500))
		for i := range n - 500 {
			tag := uint64(i + 1)
			p.streamed(2, tag, int64(i+500), fmt.Sprint("m", i+500))
			if int(prefetch) == 1 || i%int(prefetch) == int(prefetch)-1 {
				p.send(2, &wire.BasicAck{DeliveryTag: tag, Multiple: true})
			}
		}
		p.quiet()
		p.send(2, &wire.ChannelClose{})
		expect[wire.ChannelCloseOk](p, 2)
	}
	q := s.Options().Broker.Queue("", "s")
	if st := q.Stats(); st.Ready != n || st.Consumers != 0 || !q.IsStream() {
		t.Fatalf("afterwards: %+v", st)
	}
	p.channel(3)
	p.read(3, "s", 10, from("next"))
	open(t, s).put("s", "later")
	p.streamed(3, 1, n, "later")
}

// TestStreamsWaitForAcknowledgements: nothing comes beyond the prefetch count.
func TestStreamsWaitForAcknowledgements(t *testing.T) {
	p := open(t, server(t, openBroker(t), nil))
	p.channel(1)
	p.stream(1, "s", nil)
	p.put("s", numbered(5)...)
	p.read(1, "s", 2, from("first"))
	p.streamed(1, 1, 0, "m0")
	p.streamed(1, 2, 1, "m1")
	p.put("s", "m5") // leaves enough time for an unwanted delivery to arrive
	p.quiet()
	p.send(1, &wire.BasicAck{DeliveryTag: 2})
	p.streamed(1, 3, 2, "m2")
	p.quiet()
	p.send(1, &wire.BasicCancel{ConsumerTag: []byte("s")})
	expect[wire.BasicCancelOk](p, 1)
	p.send(1, &wire.BasicAck{Multiple: true})
	p.sync(1)
	p.quiet()
}

// Deleting a stream cancels its consumers, whether they wait for messages or for credit. The
// deleting client receives delete-ok first.
func TestStreamIsDeletedUnderItsConsumers(t *testing.T) {
	s := server(t, openBroker(t), nil)
	p, other := open(t, s), open(t, s)
	p.channel(1)
	p.stream(1, "s", nil)
	p.put("s", numbered(2)...)
	p.channel(2)
	p.read(2, "s", 1, from("first"))
	p.streamed(2, 1, 0, "m0")
	other.channel(1)
	other.read(1, "s", 10, from("next"))
	q := s.Options().Broker.Queue("", "s")
	if got := q.Stats().Consumers; got != 2 {
		t.Errorf("%d consumers are counted", got)
	}
	p.send(1, &wire.QueueDelete{Queue: []byte("s"), IfUnused: true})
	p.refused(1, refusal.PreconditionFailed, "PRECONDITION_FAILED - queue 's' in vhost '/' in use")
	p.channel(1)
	p.send(1, &wire.QueueDelete{Queue: []byte("s")})
	if ok := expect[wire.QueueDeleteOk](p, 1); ok.MessageCount != 2 {
		t.Errorf("%d messages were deleted", ok.MessageCount)
	}
	for _, x := range []*peer{p, other} {
		f, ok := x.next(false)
		for deadline := time.Now().Add(10 * time.Second); !ok; f, ok = x.next(false) {
			if time.Now().After(deadline) {
				t.Fatal("nobody is told")
			}
			<-time.After(time.Millisecond)
			x.s.RunPosted()
		}
		if id, _, _ := wire.SplitMethod(f.Payload); id != wire.IDBasicCancel {
			t.Errorf("%s instead of basic.cancel", describe(f))
		}
	}
	if got := q.Stats().Consumers; got != 0 {
		t.Errorf("%d consumers are left", got)
	}
}

// Each consumer receives the messages that match its filter values, plus the messages without a
// filter value if it sets x-stream-match-unfiltered.
func TestStreamFilters(t *testing.T) {
	p := open(t, server(t, openBroker(t), nil))
	p.channel(1)
	p.stream(1, "s", nil)
	for _, v := range []string{"a", "b", "", "c", "a"} {
		props := field.Properties{}
		if v != "" {
			props = field.Properties{Flags: field.HasHeaders, Headers: field.Table(nil).AppendString(headerFilter, v)}
		}
		p.publish(1, &wire.BasicPublish{RoutingKey: []byte("s")}, props, "is "+v)
	}
	text := func(s string) field.Value { return field.Value{Tag: field.TagString, Raw: []byte(s)} }
	for i, c := range []struct {
		args field.Table
		want []string
	}{
		{from("first").AppendString(argFilter, "a"), []string{"0 is a", "4 is a"}},
		{from("first").AppendArray(argFilter, field.Array(nil).Append(text("b")).Append(text("c"))), []string{"1 is b", "3 is c"}},
		{from("first").AppendString(argFilter, "c").AppendBool(argUnfiltered, true), []string{"2 is ", "3 is c"}},
		{from("first").AppendBool(argUnfiltered, false), []string{"0 is a", "1 is b", "2 is ", "3 is c", "4 is a"}},
	} {
		channel := uint16(2 + i)
		p.channel(channel)
		p.read(channel, "s", 100, c.args)
		for _, want := range c.want {
			expect[wire.BasicDeliver](p, channel)
			props, body := p.content(channel)
			v, _ := props.Headers.Get(argOffset)
			o, _ := v.Int()
			if got := fmt.Sprintf("%d %s", o, body); got != want {
				t.Errorf("%q instead of %q", got, want)
			}
		}
		p.quiet()
	}
	for _, args := range []field.Table{
		field.Table(nil).AppendInt(argFilter, 1),
		field.Table(nil).AppendArray(argFilter, nil),
		field.Table(nil).AppendInt(argUnfiltered, 1),
		field.Table(nil).AppendArray(argFilter, field.Array(nil).Append(field.Value{Tag: field.TagVoid})),
	} {
		p.channel(20)
		p.send(20, &wire.BasicQos{PrefetchCount: 1})
		expect[wire.BasicQosOk](p, 20)
		p.send(20, &wire.BasicConsume{Queue: []byte("s"), Arguments: args})
		if m := expect[wire.ChannelClose](p, 20); m.ReplyCode != uint16(refusal.PreconditionFailed) {
			t.Errorf("%d %s", m.ReplyCode, m.ReplyText)
		}
		p.send(20, &wire.ChannelCloseOk{})
	}
}

// A compressed Kafka topic is read non-destructively from the consumer's offset.
func TestTopicIsReadAsStream(t *testing.T) {
	b := openBroker(t)
	created := make(chan []metadata.TopicResult, 1)
	b.Metadata.CreateTopics(nil, []metadata.NewTopic{{Name: "events", Partitions: 1, Replication: -1}},
		false, func(r []metadata.TopicResult) { created <- r })
	if r := <-created; r[0].Err != nil {
		t.Fatal(r[0].Err)
	}
	appended := make(chan error, 1)
	at := time.Now().UnixMilli()
	for i, codec := range []record.Codec{record.Zstd, record.None, record.Gzip} {
		var x record.Builder
		x.Reset(record.Template(codec))
		for j := range 100 {
			x.Add(record.Record{Timestamp: at - int64(3-i)*3_600_000, Key: []byte("k"), Value: fmt.Appendf(nil, "m%d", 100*i+j)})
		}
		batch, err := x.AppendTo(nil)
		if err != nil {
			t.Fatal(err)
		}
		b.Metadata.Topic("events").Partitions[0].Append(&shard.Append{Batch: batch, Done: func(a *shard.Append) { appended <- a.Err }})
		if err := <-appended; err != nil {
			t.Fatal(err)
		}
	}
	p := open(t, server(t, b, nil))
	p.channel(1)
	p.stream(1, "events", nil) // frameworks declare what they read
	read := func(channel uint16, args field.Table, first int) {
		t.Helper()
		p.channel(channel)
		p.read(channel, "events", 1000, args)
		for i := first; i < 300; i++ {
			props := p.streamed(channel, uint64(i-first+1), int64(i), fmt.Sprint("m", i))
			if k, _ := props.Headers.Get(fieldKey); !bytes.Equal(k.Raw, []byte("k")) {
				t.Fatalf("the key is %q", k.Raw)
			}
		}
		p.quiet()
	}
	read(2, from("first"), 0)
	read(3, from("90m"), 200)
	read(4, from("150m"), 100)
	read(5, field.Table(nil).AppendTimestamp(argOffset, at/1000-9000), 100)
	read(6, from("last"), 299)
	read(7, field.Table(nil).AppendInt(argOffset, 42), 42)
}
