package sns

import (
	"context"
	"errors"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sns"
	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Messages have the same order in all queues only if one node publishes them. The other nodes therefore forward a FIFO
// topic's messages to that node, after they have checked the caller's permission (ADR 62).

// Cluster reaches the other nodes; see membership.Calls.
type Cluster interface {
	Handle(service string, handler func(body []byte) (answer []byte))
	Ask(ctx context.Context, node record.NodeID, service string, body []byte) []byte
}

// publishService takes a forwarded, and answers with its outcomes.
const publishService = "sns.publish"

// forwarded is the messages of one request.
type forwarded struct {
	tenant, topic string
	id            route.ID
	entries       []pendingEntry
}

// publishAll publishes the entries that have no error yet, and sets their outcomes. After an error, any of them may
// have been published.
func (r *request) publishAll(entries []pendingEntry) error {
	r.Broker.AwaitAccepting(r.Context)
	for range forwardAttempts { // a FIFO topic recognizes the repeats
		home, leader, elsewhere := r.Broker.SNS.PublishingNode(r.topic.Exchange)
		if !elsewhere {
			publishHere(r.Broker, r.topic.Exchange, entries, r.Call)
			return nil
		}
		x := forwarded{r.topic.Tenant, r.topic.Name, r.topic.ID, entries}
		if answer := r.Cluster.Ask(r.Context, leader, publishService, codec.AppendFields(nil, x.fields)); len(answer) > 0 {
			in := codec.NewReader(answer)
			in.Fields(x.outcomes)
			return in.Close()
		}
		if err := r.AdmitChange(home); err != nil {
			return err
		}
	}
	return aws.ErrUnavailable.Say("The node that orders the topic's messages does not answer. The request may have been carried out, and can be repeated.")
}

// ServeForwarded publishes the messages that other nodes forward. A node needs that even if it has no SNS listener.
func ServeForwarded(b *broker.Broker, c Cluster) {
	c.Handle(publishService, func(body []byte) []byte {
		var x forwarded
		in := codec.NewReader(body)
		in.Fields(x.fields)
		var topic *sns.Topic
		found, _ := b.Lookup(func() bool { topic = b.SNS.Topic(x.tenant, x.topic); return topic != nil && topic.ID == x.id })
		if in.Close() != nil || !found {
			return nil
		}
		ctx, cancel := context.WithTimeout(context.Background(), shard.MaxDelay)
		defer cancel()
		b.AwaitAccepting(ctx)
		if _, _, elsewhere := b.SNS.PublishingNode(topic.Exchange); elsewhere {
			return nil
		}
		publishHere(b, topic.Exchange, x.entries, shard.ClientOf(ctx))
		return codec.AppendFields(nil, x.outcomes)
	})
}

func (x *forwarded) fields(f *codec.Fields) {
	f.String(&x.tenant)
	f.String(&x.topic)
	codec.Uint(f, &x.id)
	codec.List(f, &x.entries, maxBatch, func(f *codec.Fields, e *pendingEntry) {
		errorFields(f, &e.err)
		n := &e.message
		f.Bytes(&n.Body)
		codec.List(f, &n.Attributes, shard.AnyLength, func(f *codec.Fields, a *sqsmessage.Attribute) {
			f.String(&a.Name)
			f.String(&a.Type)
			f.Bytes(&a.Value)
		})
		for _, optional := range [...]*[]byte{&n.Group, &n.Deduplication, &n.Trace} {
			present := *optional != nil
			f.Bool(&present)
			if present {
				f.Bytes(optional)
			}
		}
		f.String(&n.Sender)
		f.String(&n.Subject)
		f.String(&n.Region)
	})
}

func (x *forwarded) outcomes(f *codec.Fields) {
	for i := range x.entries {
		e := &x.entries[i]
		errorFields(f, &e.err)
		f.String(&e.result.MessageID)
		f.String(&e.result.SequenceNumber)
	}
}

// errorFields is an error, which may be nil, as the client will see it. An unexpected one keeps only its text, for the log.
func errorFields(f *codec.Fields, err *error) {
	var known *aws.Error
	var text string
	if *err != nil && !errors.As(ofBroker(*err), &known) {
		text = (*err).Error()
	}
	f.String(&text)
	codec.Optional(f, &known, func(f *codec.Fields, e *aws.Error) {
		f.String(&e.Type)
		f.String(&e.Code)
		codec.Int(f, &e.Status)
		f.Bool(&e.Receiver)
		f.String(&e.Message)
	})
	switch {
	case !f.Reading():
	case known != nil:
		*err = known
	case text != "":
		*err = errors.New(text)
	}
}
