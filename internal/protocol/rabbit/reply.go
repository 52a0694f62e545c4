package rabbit

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/record"
)

// Direct reply-to: a channel that consumes ReplyQueue with no-ack gets a unique address, which
// replaces ReplyQueue in the reply-to property of its publishes. A message published to that
// address through the default exchange goes straight to the channel, or is dropped if the
// channel is gone. Replies are not stored. The address names the channel's node, so that other
// nodes can forward replies to it.

// ReplyQueue is the pseudo-queue for direct replies.
const ReplyQueue = "amq.rabbitmq.reply-to"

// replier is a channel's consumer of replies.
type replier struct {
	address string
	tag     string
	to      *Subscription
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

// consumeReplies subscribes to ReplyQueue.
func (ch *Channel) consumeReplies(tag string, m *SubscriptionSpec) error {
	switch {
	case !m.NoAck:
		return refusal.New(refusal.PreconditionFailed, "reply consumer cannot acknowledge")
	case ch.replier != nil:
		return refusal.New(refusal.PreconditionFailed, "reply consumer already set")
	}
	ch.replier = &replier{
		address: replyAddress(ch.server.opts.Broker.NodeID()), tag: tag, to: &Subscription{ch: ch, tag: []byte(tag), noAck: true},
	}
	ch.replier.to.setOptions(m)
	ch.server.replies.add(ch.replier)
	m.Started(ch.replier.to)
	return nil
}

// IsReplyAddress reports whether a routing key of the default exchange, or the
// name of a queue, is the address of a replier.
func IsReplyAddress(name string) bool { return strings.HasPrefix(name, ReplyQueue+".") }

// nodeDigits is how many hexadecimal digits at the start of an address name its node.
const nodeDigits = 8

// replyAddress returns a new reply address. As in RabbitMQ, the prefix is followed by two parts
// that are valid base64.
func replyAddress(node record.NodeID) string {
	return fmt.Sprintf("%s.%0*x%s==.%s==", ReplyQueue, nodeDigits, uint64(node), RandomName("")[nodeDigits:], RandomName(""))
}

// replyNode returns the node of an address, 0 if it names none.
func replyNode(address []byte) record.NodeID {
	digits := address[len(ReplyQueue)+1:]
	node, err := strconv.ParseUint(string(digits[:min(len(digits), nodeDigits)]), 16, 32)
	if err != nil {
		return 0
	}
	return record.NodeID(node)
}

// ReplyAddress returns the routing key of the channel's subscription to ReplyQueue.
func (ch *Channel) ReplyAddress() string { return ch.replier.address }

// HasReplier reports whether a channel on any node owns the address.
func (ch *Channel) HasReplier(address []byte) (has bool) {
	if ch.server.replies.find(address) != nil {
		return true
	}
	ch.await(func(done func()) {
		go func() {
			// A reply could not reach a node that does not answer either, so an error counts as no.
			has, _ = serviceReplier.Ask(context.Background(), ch.server.opts.Cluster, replyNode(address), string(address))
			done()
		}()
	})
	return has
}

// isReply reports whether the channel's message is a direct reply.
func (ch *Channel) isReply() bool {
	c := &ch.content
	return len(c.Exchange) == 0 && len(c.Key) > len(ReplyQueue) && IsReplyAddress(string(c.Key[:len(ReplyQueue)+1]))
}

// sendDirectReply delivers the channel's message to the reply consumer that its routing key
// names. A reply that is forwarded to another node is treated as routed, even if the reply
// consumer is gone.
func (ch *Channel) sendDirectReply(body []byte) {
	c, s := &ch.content, ch.server
	if r := s.replies.find(c.Key); r != nil {
		r.deliver(c.with(body))
	} else if !s.opts.Cluster.Tell(replyNode(c.Key), serviceReply, encodeReply(c.with(body))) {
		ch.unroutable(body)
		return
	}
	ch.Skip(Stored, nil)
}

// encodeReply encodes a reply for another node. Only AMQP 1.0 has sections, so they never reach a
// node of an older release.
func encodeReply(m *message.Message) []byte {
	b := codec.AppendBytes(codec.AppendBytes(codec.AppendBytes(nil, m.Key), m.Properties), m.Body)
	if m.Sections != nil {
		b = codec.AppendBytes(b, m.Sections)
	}
	return b
}

// replyArrived delivers a reply that another node has passed on.
func (s *Server) replyArrived(b []byte) {
	in := codec.NewReader(b)
	m := message.Message{Key: in.Bytes(len(b)), Properties: in.Bytes(len(b)), Body: in.Bytes(len(b))}
	if in.Len() > 0 {
		m.Sections = in.Bytes(len(b))
	}
	if r := s.replies.find(m.Key); r != nil && in.Close() == nil {
		r.deliver(&m)
	}
}

// deliver sends a reply to the client. Any goroutine may call it.
func (r *replier) deliver(m *message.Message) {
	to := r.to.ch
	to.mu.Lock()
	defer to.mu.Unlock()
	if !to.closed {
		x := takeDeliveryScratch()
		x.delivery.Message = *m
		to.out.append(func(b []byte) []byte { return r.to.appendLocked(b, &x.delivery, queues.LeaseID{}) })
		x.release()
	}
}
