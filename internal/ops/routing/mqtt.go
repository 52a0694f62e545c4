package routing

import (
	"context"
	"errors"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// The operations on MQTT sessions and retained messages need an administrator. A client's rights on them depend on
// its client id and on its node's settings, so they do not carry over to an operator.

// previewRunes bounds apitypes.RetainedMessage.Preview.
const previewRunes = 80

// collect reads pages until it has limit rows, and returns the name of the following row, or "".
func collect[T, R any](
	ctx context.Context, from string, limit int, read func(from string, done func([]T, string, error)), describe func(*T) (name string, row R),
) (rows []R, next string, _ error) {
	type page struct {
		found []T
		next  string
	}
	for rows = []R{}; ; {
		p, err := broker.AwaitValueContext(ctx, func(done func(page, error)) {
			read(from, func(found []T, next string, err error) { done(page{found, next}, err) })
		})
		if err != nil {
			return nil, "", err
		}
		for i := range p.found {
			name, row := describe(&p.found[i])
			if len(rows) == limit {
				return rows, name, nil
			}
			rows = append(rows, row)
		}
		from = p.next
		if from == "" {
			return rows, "", nil
		}
	}
}

// MQTTSessions lists up to limit sessions of the vhost, starting at a client id.
func (o *Operator) MQTTSessions(ctx context.Context, from string, limit int) (page apitypes.MQTTSessions, err error) {
	if err := o.RequireAdministrator(); err != nil {
		return page, err
	}
	page.Sessions, page.Next, err = collect(ctx, from, limit, func(from string, done func([]mqttstore.SessionInfo, string, error)) {
		o.broker.MQTT.ListSessions(o.Tenant, from, done)
	}, o.describeSession)
	return page, err
}

func (o *Operator) describeSession(s *mqttstore.SessionInfo) (string, apitypes.MQTTSession) {
	row := apitypes.MQTTSession{
		ClientID: s.ClientID, User: s.User, Node: uint64(s.Node), Since: time.UnixMilli(s.Since).UTC(), ExpiryMs: s.Expiry.Milliseconds(),
	}
	if s.Will != nil {
		row.WillTopic = s.Will.Topic
	}
	for qos := range byte(2) {
		if name := mqttstore.QueueName(s.ClientID, qos); o.broker.Queue(o.Tenant, name) != nil {
			row.Queues = append(row.Queues, name)
		}
	}
	return s.ClientID, row
}

// DeleteMQTTSession disconnects a client, publishes its will, and permanently deletes its session and queues.
func (o *Operator) DeleteMQTTSession(ctx context.Context, clientID string) error {
	err := o.Administer(ctx, func(done func(error)) { o.broker.MQTT.DeleteSession(shard.ClientOf(ctx), o.Tenant, clientID, done) })
	if errors.Is(err, mqttstore.ErrUnknownSession) {
		return ops.Errorf(ops.NotFound, "no MQTT session '%s' in vhost '%s'", clientID, o.Tenant)
	}
	return err
}

// RetainedMessages lists up to limit retained messages of the vhost, starting at a topic. filter is an MQTT topic
// filter, or "" for all.
func (o *Operator) RetainedMessages(ctx context.Context, filter, from string, limit int) (page apitypes.RetainedMessages, err error) {
	if err := o.RequireAdministrator(); err != nil {
		return page, err
	}
	page.Messages, page.Next, err = collect(ctx, from, limit, func(from string, done func([]mqttstore.Retained, string, error)) {
		o.broker.MQTT.FindRetained(o.Tenant, filter, from, done)
	}, describeRetained)
	return page, err
}

func describeRetained(m *mqttstore.Retained) (string, apitypes.RetainedMessage) {
	row := apitypes.RetainedMessage{
		Topic: m.Topic, ClientID: m.ClientID, QoS: int(m.QoS), Bytes: len(m.Payload), Published: time.UnixMilli(m.Published).UTC(),
	}
	if m.Expires != 0 {
		row.Expires = new(time.UnixMilli(m.Expires).UTC())
	}
	if utf8.Valid(m.Payload) {
		row.Preview = fmt.Sprintf("%.*s", previewRunes, m.Payload)
		if len(row.Preview) < len(m.Payload) {
			row.Preview += "…"
		}
	}
	return m.Topic, row
}

// DeleteRetainedMessage deletes the retained message of one topic. Subscribers are not notified.
func (o *Operator) DeleteRetainedMessage(ctx context.Context, topic string) error {
	page, err := o.RetainedMessages(ctx, "", topic, 1)
	if err != nil {
		return err
	}
	if len(page.Messages) == 0 || page.Messages[0].Topic != topic {
		return ops.Errorf(ops.NotFound, "no retained message for the topic '%s' in vhost '%s'", topic, o.Tenant)
	}
	return o.Administer(ctx, func(done func(error)) {
		o.broker.MQTT.Retain(shard.ClientOf(ctx), o.Tenant, &mqttstore.Retained{Topic: topic}, done)
	})
}
