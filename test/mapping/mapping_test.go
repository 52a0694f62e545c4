// Package mapping writes random messages through each protocol and reads them through each
// other, with real clients.
package mapping

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
)

var (
	seed     = flag.Uint64("seed", 1, "seed of the random messages")
	messages = flag.Int("messages", 60, "random messages that each protocol writes")
)

// names are header names: some that the mapping rules treat specially, and some ordinary ones.
var names = []string{
	"key", "key", "value", "value", "payload", "body", "data", "content-type", "trace", "a.b", "Ünï", "with space", "",
	"header.key", "header.key", "header.value", "header.header.key", "header.header.value", "header.body", "header.trace",
	strings.Repeat("header.", 36) + "key", // 255 bytes before it is escaped
	"redis.fields", "sqs.types", "sqs.types:named", "amqp.properties", "amqp.bcc", "polylog.origin", strings.Repeat("n", 256),
}

type generator struct{ *rand.Rand }

func (g generator) bytes() []byte {
	switch g.IntN(6) {
	case 0:
		return []byte{}
	case 1:
		b := make([]byte, 1+g.IntN(40))
		for i := range b {
			b[i] = byte(g.Uint32())
		}
		return slices.Concat(b, []byte{0xff})
	case 2:
		return []byte([]string{"订单", `{"a":"b"}`, "two\nlines", "\"<&>\\", "nul\x00"}[g.IntN(5)])
	}
	return fmt.Append(nil, "text-", g.IntN(1000))
}

// such returns random bytes that satisfy ok.
func (g generator) such(ok func([]byte) bool) []byte {
	for {
		if b := g.bytes(); ok(b) {
			return b
		}
	}
}

func (g generator) nullable() []byte {
	if g.IntN(5) == 0 {
		return nil
	}
	return g.bytes()
}

// headers returns up to five random headers. The filter sees each candidate with the headers
// chosen so far, and must accept it.
func (g generator) headers(value func() []byte, ok func(before []header, h header) bool) (list []header) {
	for range g.IntN(6) {
		if h := (header{Key: names[g.IntN(len(names))], Value: value()}); ok(list, h) {
			list = append(list, h)
		}
	}
	return list
}

// message returns a message that a protocol can express.
func (g generator) message(writer string) *message {
	m := &message{writer: writer}
	unique := func(before []header, h header) bool {
		return len(h.Key) <= 255 && !slices.ContainsFunc(before, named(h.Key))
	}
	switch writer {
	case "kafka":
		m.key, m.body = g.nullable(), g.nullable()
		// The filter excludes some values for headers with internal names, because the server
		// could read such a value as a valid internal encoding.
		m.headers = g.headers(g.nullable, func(_ []header, h header) bool {
			return !internal(h.Key) || !strings.HasSuffix(string(h.Value), "\xff")
		})
	case "amqp", "amqp10":
		m.body, m.headers = g.bytes(), g.headers(g.bytes, unique)
	case "sqs":
		m.body = g.such(func(b []byte) bool { return len(b) > 0 && sqsText(b) })
		if g.IntN(2) == 0 {
			m.key = g.such(groupID.Match)
		}
		m.headers = g.headers(g.bytes, func(before []header, h header) bool {
			return unique(before, h) && len(h.Value) > 0 && attributeName.MatchString(h.Key) && (!internal(h.Key) || sqsText(h.Value))
		})
	case "kinesis":
		m.key, m.body = g.such(func(b []byte) bool { return len(b) > 0 && utf8.Valid(b) }), g.bytes()
	case "redis":
		for len(m.headers) == 0 {
			m.headers = g.headers(g.bytes, func(_ []header, h header) bool { return !internal(h.Key) || g.IntN(4) == 0 })
		}
	}
	return m
}

// forwarded returns a message as a Kafka program would forward it, sometimes with an added
// header. For an SQS message it also drops an attribute and shuffles the headers.
func (g generator) forwarded(m *message) *message {
	out := *m
	name := []string{"", "hop", "hop", "key", "value", "header.key", "header.value"}[g.IntN(7)]
	if name != "" && (m.writer != "sqs" || !slices.ContainsFunc(m.headers, named(name))) {
		out.added = []header{{Key: name, Value: fmt.Append(nil, "added-", g.IntN(1000))}}
	}
	headers := slices.Concat(m.stored.Headers, out.added)
	if m.writer == "sqs" {
		if len(m.headers) > 0 && !internal(m.headers[0].Key) && g.IntN(2) == 0 {
			out.headers, headers = m.headers[1:], slices.DeleteFunc(headers, named(m.headers[0].Key))
		}
		g.Shuffle(len(headers), func(i, j int) { headers[i], headers[j] = headers[j], headers[i] })
	}
	out.stored = &kgo.Record{Key: m.stored.Key, Value: m.stored.Value, Headers: headers}
	return &out
}

// TestEveryProtocolReadsEveryOther: Redis and Kinesis use streams and SQS uses queues, so their
// messages reach each other through a Kafka program that forwards the records.
func TestEveryProtocolReadsEveryOther(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	c, g := connect(ctx, t, harness.Start(t)), generator{rand.New(rand.NewPCG(*seed, 40))}
	var all []*message
	for _, to := range []struct {
		name    string
		writers []string
	}{{"stream", []string{"kafka", "amqp", "amqp10", "redis", "kinesis"}}, {"queue", []string{"kafka", "amqp", "amqp10", "sqs"}}} {
		c.declare(to.name)
		var written []*message
		for range *messages {
			for _, writer := range to.writers {
				m := g.message(writer)
				c.write(to.name, m)
				written = append(written, m)
			}
		}
		for i, r := range c.readKafka(to.name, len(written)) {
			m := written[i]
			m.stored = r
			c.compare(m, "kafka", showStored(m.writer, r.Key, r.Value, r.Headers), m.wantStored(to.name))
			all = append(all, g.forwarded(m))
		}
		c.readAll(to.name, written)
	}
	for _, name := range []string{"forwarded-stream", "forwarded-queue"} {
		c.declare(name)
		c.forward(name, all)
		c.readAll(name, all)
	}
}
