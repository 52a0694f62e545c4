package rabbitapi

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// This file is the dry run of an import. It has a path of its own, because a server that did not know
// a query parameter would ignore it and import the file.

// errNotCompared is the result for a definition of which the dry run cannot tell what an import does.
var errNotCompared = errors.New("not compared")

// comparableDefinition is an entry of a list that the dry run knows.
type comparableDefinition interface {
	// compare is called after definition, which has set the vhost. Its error is errNotCompared, a
	// difference, or the reason why the entry is invalid.
	compare(*broker.Broker) (exists bool, err error)
}

func (a *api) compareDefinitions(q *request) {
	if _, ok := q.tenants(); !ok {
		return
	}
	parts, err := definedParts(q.r.Body)
	if err != nil {
		fail(q.w, http.StatusBadRequest, "bad_request", "failed_to_parse_json: "+err.Error())
		return
	}
	im := &importing{broker: q.broker, vhost: q.r.PathValue("vhost"), unread: map[string]int{}}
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
	q.answer(c)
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

func (x *exchangeInfo) compare(b *broker.Broker) (bool, error) {
	spec, err := x.spec()
	switch {
	case err != nil:
		return false, err
	case len(spec.Arguments.SNSAttributes()) > 0:
		return b.Metadata.CompareSNSExchange(spec)
	}
	return onlyIfMissing(b.Metadata.Exchange(x.Vhost, x.Name) != nil)
}

func (x *bindingInfo) compare(b *broker.Broker) (bool, error) {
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

func (x *queueInfo) compare(b *broker.Broker) (bool, error) {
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
