package sns

import (
	"context"
	"errors"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sns"
	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/cluster/rpc"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Messages have the same order in all queues only if one node publishes them. The other nodes therefore forward a FIFO
// topic's messages to that node, after they have checked the caller's permission (ADR 62).

// publishService answers with one outcome for each entry. A node that does not order the topic's messages does not serve it.
var publishService = rpc.Service[*forwarded, []outcome]{
	Name:    "sns.publish",
	Request: rpc.Codec[*forwarded]{Encode: (*forwarded).encode, Decode: decodeForwarded},
	Answer:  rpc.Codec[[]outcome]{Encode: encodeOutcomes, Decode: decodeOutcomes},
}

// forwarded is the messages of one request.
type forwarded struct {
	tenant, topic string
	id            route.ID
	entries       []pendingEntry
}

// outcome is the result of one forwarded entry.
type outcome struct {
	err                       error
	messageID, sequenceNumber string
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
		x := &forwarded{r.topic.Tenant, r.topic.Name, r.topic.ID, entries}
		if outcomes, err := publishService.Ask(r.Context, r.Cluster, leader, x); err == nil && len(outcomes) == len(entries) {
			for i := range entries {
				e, o := &entries[i], outcomes[i]
				e.err, e.result.MessageID, e.result.SequenceNumber = o.err, o.messageID, o.sequenceNumber
			}
			return nil
		}
		if err := r.AdmitChange(home); err != nil {
			return err
		}
	}
	return aws.ErrUnavailable.Say("The node that orders the topic's messages does not answer. The request may have been carried out, and can be repeated.")
}

// ServeForwarded publishes the messages that other nodes forward. A node needs that even if it has no SNS listener.
func ServeForwarded(b *broker.Broker, c rpc.Carrier) {
	publishService.Handle(c, func(x *forwarded) (outcomes []outcome, served bool) {
		var topic *sns.Topic
		found, _ := b.Lookup(func() bool { topic = b.SNS.Topic(x.tenant, x.topic); return topic != nil && topic.ID == x.id })
		if !found {
			return nil, false
		}
		ctx, cancel := b.WithTimeout(context.Background(), shard.MaxDelay)
		defer cancel()
		b.AwaitAccepting(ctx)
		if _, _, elsewhere := b.SNS.PublishingNode(topic.Exchange); elsewhere {
			return nil, false
		}
		publishHere(b, topic.Exchange, x.entries, shard.ClientOf(ctx))
		for i := range x.entries {
			e := &x.entries[i]
			outcomes = append(outcomes, outcome{e.err, e.result.MessageID, e.result.SequenceNumber})
		}
		return outcomes, true
	})
}

func (x *forwarded) encode() []byte { return codec.AppendFields(nil, x.fields) }

func decodeForwarded(body []byte) (*forwarded, error) {
	x, in := new(forwarded), codec.NewReader(body)
	in.Fields(x.fields)
	return x, in.Close()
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

// encodeOutcomes writes no count, because the caller knows it.
func encodeOutcomes(outcomes []outcome) (body []byte) {
	for i := range outcomes {
		body = codec.AppendFields(body, outcomes[i].fields)
	}
	return body
}

func decodeOutcomes(body []byte) (outcomes []outcome, _ error) {
	in := codec.NewReader(body)
	for in.Len() > 0 && in.Err() == nil && len(outcomes) < maxBatch {
		var o outcome
		in.Fields(o.fields)
		outcomes = append(outcomes, o)
	}
	return outcomes, in.Close()
}

func (o *outcome) fields(f *codec.Fields) {
	errorFields(f, &o.err)
	f.String(&o.messageID)
	f.String(&o.sequenceNumber)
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
