package amqp

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/record"
)

// Direct reply-to: a channel that consumes replyQueue with no-ack gets a unique address, which
// replaces replyQueue in the reply-to property of its publishes. A message published to that
// address through the default exchange goes straight to the channel, or is dropped if the
// channel is gone. Replies are not stored. The address names the channel's node, so that other
// nodes can forward replies to it.

// replyQueue is the pseudo-queue for direct replies.
const replyQueue = "amq.rabbitmq.reply-to"

// replier is a channel's consumer of replies.
type replier struct {
	address string
	tag     string
	to      *consumer
}

// replyDirectory knows the repliers of all connections by address.
type replyDirectory struct {
	mu        sync.RWMutex
	byAddress map[string]*replier
}

func (d *replyDirectory) add(r *replier) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.byAddress == nil {
		d.byAddress = make(map[string]*replier)
	}
	d.byAddress[r.address] = r
}

func (d *replyDirectory) remove(r *replier) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.byAddress, r.address)
}

func (d *replyDirectory) find(address []byte) *replier {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.byAddress[string(address)]
}

// consumeReplies is basic.consume of replyQueue.
func (ch *channel) consumeReplies(tag string, m *wire.BasicConsume) error {
	switch {
	case !m.NoAck:
		return refuse(codePreconditionFailed, "reply consumer cannot acknowledge")
	case ch.replier != nil:
		return refuse(codePreconditionFailed, "reply consumer already set")
	}
	ch.replier = &replier{
		address: replyAddress(ch.server.opts.Broker.NodeID()), tag: tag, to: &consumer{ch: ch, tag: []byte(tag), noAck: true},
	}
	ch.server.replies.add(ch.replier)
	if !m.NoWait {
		ch.reply(&wire.BasicConsumeOk{ConsumerTag: []byte(tag)})
	}
	return nil
}

// declareReplies handles queue.declare of replyQueue, or of a reply address to test
// whether it still exists.
func (ch *channel) declareReplies(name string, noWait bool) error {
	if name != replyQueue && !ch.hasReplier([]byte(name)) {
		return noQueue(name, ch.tenant)
	}
	if !noWait {
		ch.reply(&wire.QueueDeclareOk{Queue: []byte(name), ConsumerCount: 1})
	}
	return nil
}

// isReplyAddress reports whether a routing key of the default exchange, or the
// name of a queue, is the address of a replier.
func isReplyAddress(name string) bool { return strings.HasPrefix(name, replyQueue+".") }

// nodeDigits is how many hexadecimal digits at the start of an address name its node.
const nodeDigits = 8

// replyAddress returns a new reply address. As in RabbitMQ, the prefix is followed by two parts
// that are valid base64.
func replyAddress(node record.NodeID) string {
	return fmt.Sprintf("%s.%0*x%s==.%s==", replyQueue, nodeDigits, uint64(node), serverName("")[nodeDigits:], serverName(""))
}

// replyNode returns the node of an address, 0 if it names none.
func replyNode(address []byte) record.NodeID {
	digits := address[len(replyQueue)+1:]
	node, err := strconv.ParseUint(string(digits[:min(len(digits), nodeDigits)]), 16, 32)
	if err != nil {
		return 0
	}
	return record.NodeID(node)
}

// hasReplier reports whether a channel on any node owns the address.
func (ch *channel) hasReplier(address []byte) (has bool) {
	if ch.server.replies.find(address) != nil {
		return true
	}
	ch.await(func(done func()) {
		go func() {
			has = len(ch.server.opts.Cluster.Ask(context.Background(), replyNode(address), serviceReplier, address)) > 0
			done()
		}()
	})
	return has
}

// isReply reports whether the channel's message is a direct reply.
func (ch *channel) isReply() bool {
	c := &ch.content
	return len(c.exchange) == 0 && len(c.key) > len(replyQueue) && isReplyAddress(string(c.key))
}

// sendDirectReply delivers the channel's message to the reply consumer that its routing key
// names. A reply that is forwarded to another node is treated as routed, even if the reply
// consumer is gone.
func (ch *channel) sendDirectReply(body []byte) {
	c, s := &ch.content, ch.server
	if r := s.replies.find(c.key); r != nil {
		r.deliver(&message{key: c.key, properties: c.properties, body: body})
	} else if !s.opts.Cluster.Tell(replyNode(c.key), serviceReply, codec.AppendBytes(codec.AppendBytes(codec.AppendBytes(nil, c.key), c.properties), body)) {
		ch.unroutable(body)
		return
	}
	if ch.tx == nil {
		ch.confirmDirectly()
	}
}

// replyArrived delivers a reply that another node has passed on.
func (s *Server) replyArrived(b []byte) {
	in := codec.NewReader(b)
	m := message{key: in.Bytes(len(b)), properties: in.Bytes(len(b)), body: in.Bytes(len(b))}
	if r := s.replies.find(m.key); r != nil && in.Close() == nil {
		r.deliver(&m)
	}
}

// deliver sends a reply to the client. Any goroutine may call it.
func (r *replier) deliver(m *message) {
	to := r.to.ch
	to.mu.Lock()
	defer to.mu.Unlock()
	if !to.closed {
		to.out.append(func(b []byte) []byte { return r.to.sendLocked(b, m, false, to.unacked.add(delivery{})) })
	}
}
