package stomp

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"fmt"

	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/declare"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// The kinds of destinations, by their prefixes.
const (
	toQueue    = "/queue/"
	toExisting = "/amq/queue/"
	toTopic    = "/topic/"
	toExchange = "/exchange/"
	toReply    = "/reply-queue/"
	toTemp     = "/temp-queue/"
)

var topicExchange = []byte("amq.topic")

// destination is a parsed header. A queue's name is its key at the default exchange.
type destination struct {
	kind          string
	exchange, key []byte
}

// kindOf returns the prefix of a destination, or "".
func kindOf(text []byte) string {
	for _, kind := range [...]string{toQueue, toTopic, toExchange, toExisting, toReply, toTemp} {
		if len(text) >= len(kind) && string(text[:len(kind)]) == kind {
			return kind
		}
	}
	return ""
}

// parseDestination reads the header of a SEND or SUBSCRIBE. The result may alias it.
func parseDestination(text []byte) (d destination, err error) {
	d.kind = kindOf(text)
	rest := text[len(d.kind):]
	name, key, nested := bytes.Cut(rest, []byte{'/'})
	switch {
	case text == nil:
		return d, invalid("Missing destination", "the frame needs the header 'destination'")
	case d.kind == "" && nested:
		return d, invalid("Unknown destination", "'%.300s' does not start with /queue/, /amq/queue/, /topic/, /exchange/ or /reply-queue/", text)
	case d.kind == toTemp:
		return d, invalid("Invalid destination", "/temp-queue/ is valid only in the header 'reply-to'")
	case d.kind == toReply && len(rest) > 0:
		d.key = rest
	case len(name) == 0 || nested && d.kind != toExchange || bytes.IndexByte(key, '/') >= 0:
		return d, invalid("Invalid destination", "'%.300s' has an empty name or too many parts; separate words with dots, or write a slash as %%2F", text)
	case d.kind == toExchange:
		d.exchange, d.key = decodeName(name), decodeName(key)
	case d.kind == toTopic:
		d.exchange, d.key = topicExchange, decodeName(name)
	case d.kind == "":
		d.kind, d.key = toQueue, decodeName(name)
	default:
		d.key = decodeName(name)
	}
	if max(len(d.exchange), len(d.key)) > field.MaxName || bytes.ContainsAny(text, "\r\n") {
		return d, invalid("Invalid destination", "a name or routing key may have at most %d bytes, and no line break", field.MaxName)
	}
	return d, nil
}

// decodeName decodes only %2F, as RabbitMQ does. Decoding more would lead its clients to other queues.
func decodeName(name []byte) []byte {
	if bytes.IndexByte(name, '%') < 0 {
		return name
	}
	return bytes.ReplaceAll(name, []byte("%2F"), []byte{'/'})
}

// appendDestination appends the destination of a message that was published with the exchange and key.
func appendDestination(b, exchange, key []byte) []byte {
	switch {
	case len(exchange) == 0:
		return appendName(append(b, toQueue...), key)
	case bytes.Equal(exchange, topicExchange):
		return appendName(append(b, toTopic...), key)
	}
	b = appendName(append(b, toExchange...), exchange)
	if len(key) > 0 {
		b = appendName(append(b, '/'), key)
	}
	return b
}

func appendName(b, name []byte) []byte {
	for _, c := range name {
		if c < ' ' || c > '~' || c == '/' || c == '%' {
			b = fmt.Appendf(b, "%%%02X", c)
		} else {
			b = append(b, c)
		}
	}
	return b
}

// durable reports whether a frame asks for a durable queue. RabbitMQ has two names for that header.
func (h *head) durable(otherwise bool) bool {
	return h.flag("durable", h.flag("persistent", otherwise))
}

// declaration returns the queue that a frame asks for, with RabbitMQ's defaults for its kind of destination.
func declaration(h *head, kind, name string) *declare.Queue {
	q := &declare.Queue{Name: name, Durable: h.durable(kind == toQueue)}
	q.AutoDelete = h.flag("auto-delete", kind != toQueue || !q.Durable)
	q.Exclusive = h.flag("exclusive", kind == toExchange || kind == toQueue && !q.Durable)
	for _, x := range h.headers {
		q.Arguments = declare.AppendTextArgument(q.Arguments, string(x.name), string(x.value))
	}
	return q
}

// subscriptionQueue names the queue of a subscription to an exchange. A durable one must have
// RabbitMQ's name, or a client that has moved would miss its backlog: the hash of the tuple {key, id}
// in Erlang's external term format.
func subscriptionQueue(h *head, key []byte) string {
	const prefix, pair, emptyList, byteList = "stomp-subscription-", "\x83\x68\x02", 0x6a, 0x6b
	if name := rabbit.CleanName(h.get("x-queue-name")); name != "" {
		return name
	}
	if !h.durable(false) {
		return rabbit.RandomName(prefix)
	}
	term := []byte(pair)
	for _, text := range [...][]byte{key, h.get("id")} {
		if len(text) == 0 {
			term = append(term, emptyList)
		} else {
			term = append(binary.BigEndian.AppendUint16(append(term, byteList), uint16(len(text))), text...)
		}
	}
	sum := md5.Sum(term)
	return prefix + base64.RawURLEncoding.EncodeToString(sum[:])
}

func (c *connection) declare(q *declare.Queue) (name string, created bool, err error) {
	err = c.Request(false, func() (err error) {
		name, created, err = c.DeclareQueue(q)
		return err
	})
	if err == nil {
		c.publisher.CountDeclaration()
	}
	return name, created, err
}

// declareShared declares the queue of a /queue/ destination, so that later frames need not repeat its arguments.
func (c *connection) declareShared(h *head, name string) error {
	if _, _, err := c.declare(declaration(h, toQueue, name)); err != nil {
		return err
	}
	for other := range c.declared {
		if len(c.declared) < maxDeclared {
			break
		}
		delete(c.declared, other)
	}
	c.declared[name] = true
	return nil
}
