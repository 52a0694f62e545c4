package definitions

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// This file is the dry run of an import.

// errNotCompared is the result for a definition of which the dry run cannot tell what an import does.
var errNotCompared = errors.New("not compared")

// comparableDefinition is an entry of a list that the dry run knows.
type comparableDefinition interface {
	// compare is called after definition, which has set the vhost. Its error is errNotCompared, a
	// difference, or the reason why the entry is invalid.
	compare(*broker.Broker) (exists bool, err error)
}

// Plan returns what Apply would do with a file. It changes nothing.
func Plan(_ context.Context, o *ops.Operator, f File, opts Options) (*apitypes.Comparison, error) {
	if err := authorize(o, opts.Vhost); err != nil {
		return nil, err
	}
	parts := maps.Clone(f)
	im := &importing{broker: o.Node().Broker(), vhost: opts.Vhost, unread: map[string]int{}}
	for _, part := range slices.Sorted(maps.Keys(parts)) {
		im.checkPart(part, parts[part])
	}
	im.dropRepeatedSQSQueues(parts)
	c := apitypes.Comparison{NotCompared: map[string]int64{}}
	listed := listedObjects{}
	for i := range kinds {
		k := &kinds[i]
		var items []json.RawMessage
		if text, there := parts[k.part]; there && json.Unmarshal(text, &items) != nil {
			im.note(k.field(), errors.New("it is not a list"))
		}
		for _, text := range items {
			im.compareOne(k, text, listed, &c)
		}
	}
	c.Different, c.More, c.Failed = im.report.LeftOut, c.More+im.report.More, im.report.Failed
	return &c, nil
}

func (im *importing) compareOne(k *kind, text json.RawMessage, listed listedObjects, c *apitypes.Comparison) {
	d, entry, ok := im.readOne(k, text)
	if !ok {
		return
	}
	exists, err := false, errNotCompared
	if x, ok := entry.(comparableDefinition); ok {
		exists, err = x.compare(im.broker)
	}
	if s, ok := entry.(*subscriptionInfo); ok && (exists || err == nil) { // Subscribe checks an existing one too
		err = cmp.Or(listed.checkSubscription(im.broker, s), err)
	} else if !exists && (err == nil || errors.Is(err, errNotCompared)) {
		err = cmp.Or(listed.add(im.broker, entry), err)
	}
	switch {
	case errors.Is(err, errNotCompared):
		c.NotCompared[k.part]++
	case err != nil:
		im.note(d.what, kept(err))
	case exists:
		c.Same++
	case len(c.Missing) < maxLeftOut:
		c.Missing = append(c.Missing, d.what)
	default:
		c.More++
	}
}

func (x *snsTopicInfo) compare(b *broker.Broker) (bool, error) {
	return b.Metadata.CompareSNSTopic(x.spec())
}

func (x *subscriptionInfo) compare(b *broker.Broker) (bool, error) {
	return b.Metadata.CompareSubscription(x.Vhost, x.Topic, x.Queue, x.Attributes)
}

func (x *Exchange) compare(b *broker.Broker) (bool, error) {
	spec, err := x.spec()
	switch {
	case err != nil:
		return false, err
	case len(spec.Arguments.SNSAttributes()) > 0:
		return b.Metadata.CompareSNSExchange(spec)
	}
	return onlyIfMissing(b.Metadata.Exchange(x.Vhost, x.Name) != nil)
}

func (x *Binding) compare(b *broker.Broker) (bool, error) {
	binding, err := x.binding()
	if err != nil {
		return false, err
	}
	if !binding.ToExchange && (len(binding.Arguments.SNSAttributes()) > 0 || b.Metadata.SNSTopic(x.Vhost, x.Source) != nil) {
		return b.Metadata.CompareSNSBinding(binding)
	}
	return false, errNotCompared
}

func (x *topicInfo) compare(b *broker.Broker) (bool, error) {
	return onlyIfMissing(b.Metadata.TopicOf(x.Vhost, x.Name) != nil)
}

func (x *Queue) compare(b *broker.Broker) (bool, error) {
	return onlyIfMissing(b.Metadata.TopicOf(x.Vhost, x.Name) != nil)
}

func (x *sqsInfo) compare(b *broker.Broker) (bool, error) {
	return onlyIfMissing(b.Metadata.TopicOf(x.Vhost, x.Name) != nil)
}

func (x *kinesisInfo) compare(b *broker.Broker) (bool, error) {
	return onlyIfMissing(b.Metadata.TopicOf(x.Tenant, x.Name) != nil)
}

// onlyIfMissing is the result for an object whose settings only an import compares.
func onlyIfMissing(exists bool) (bool, error) {
	if exists {
		return true, errNotCompared
	}
	return false, nil
}
