package rabbitapi

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/ops/definitions"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// properties are a message's AMQP properties in JSON.
type properties struct {
	ContentType     string                `json:"content_type,omitempty"`
	ContentEncoding string                `json:"content_encoding,omitempty"`
	Headers         definitions.Arguments `json:"headers,omitempty"`
	DeliveryMode    uint8                 `json:"delivery_mode,omitempty"`
	Priority        uint8                 `json:"priority,omitempty"`
	CorrelationID   string                `json:"correlation_id,omitempty"`
	ReplyTo         string                `json:"reply_to,omitempty"`
	Expiration      string                `json:"expiration,omitempty"`
	MessageID       string                `json:"message_id,omitempty"`
	Timestamp       uint64                `json:"timestamp,omitempty"`
	Type            string                `json:"type,omitempty"`
	UserID          string                `json:"user_id,omitempty"`
	AppID           string                `json:"app_id,omitempty"`
	ClusterID       string                `json:"cluster_id,omitempty"`
}

func describeProperties(p *field.Properties) properties {
	j := properties{
		ContentType: string(p.ContentType), ContentEncoding: string(p.ContentEncoding), DeliveryMode: p.DeliveryMode, Priority: p.Priority,
		CorrelationID: string(p.CorrelationID), ReplyTo: string(p.ReplyTo), Expiration: string(p.Expiration), MessageID: string(p.MessageID),
		Timestamp: p.Timestamp, Type: string(p.Type), UserID: string(p.UserID), AppID: string(p.AppID), ClusterID: string(p.ClusterID),
	}
	if p.Flags&field.HasHeaders != 0 {
		j.Headers = definitions.ObjectOf(p.Headers)
	}
	return j
}

// wire converts the properties to AMQP. Empty ones are omitted.
func (j *properties) wire() (field.Properties, error) {
	p := field.Properties{DeliveryMode: j.DeliveryMode, Priority: j.Priority, Timestamp: j.Timestamp}
	var err error
	set := func(there bool, flag uint16) {
		if there {
			p.Flags |= flag
		}
	}
	for _, f := range []struct {
		value string
		flag  uint16
		field *[]byte
	}{
		{j.ContentType, field.HasContentType, &p.ContentType},
		{j.ContentEncoding, field.HasContentEncoding, &p.ContentEncoding},
		{j.CorrelationID, field.HasCorrelationID, &p.CorrelationID},
		{j.ReplyTo, field.HasReplyTo, &p.ReplyTo},
		{j.Expiration, field.HasExpiration, &p.Expiration},
		{j.MessageID, field.HasMessageID, &p.MessageID},
		{j.Type, field.HasType, &p.Type},
		{j.UserID, field.HasUserID, &p.UserID},
		{j.AppID, field.HasAppID, &p.AppID},
		{j.ClusterID, field.HasClusterID, &p.ClusterID},
	} {
		*f.field = []byte(f.value)
		err = errors.Join(err, short("a property", f.value))
		set(f.value != "", f.flag)
	}
	set(j.DeliveryMode != 0, field.HasDeliveryMode)
	set(j.Priority != 0, field.HasPriority)
	set(j.Timestamp != 0, field.HasTimestamp)
	set(j.Headers != nil, field.HasHeaders)
	var bad error
	p.Headers, bad = field.FromJSON(j.Headers)
	return p, errors.Join(err, bad)
}

func (a *api) publish(q *request) {
	var body struct {
		Properties properties `json:"properties"`
		Key        *string    `json:"routing_key"`
		Payload    *string    `json:"payload"`
		Encoding   string     `json:"payload_encoding"`
	}
	if !q.read(&body) {
		return
	}
	if q.lacks(map[string]bool{"routing_key": body.Key != nil, "payload": body.Payload != nil}) {
		return
	}
	name := q.r.PathValue("name")
	if vhost := q.r.PathValue("vhost"); q.broker.Metadata.Exchange(vhost, exchangeName(name)) == nil {
		// RabbitMQ also responds with 400 when the exchange is missing.
		fail(q.w, http.StatusBadRequest, "bad_request", "404 NOT_FOUND - no exchange '"+name+"' in vhost '"+vhost+"'")
		return
	}
	var payload []byte
	p, err := body.Properties.wire()
	err = errors.Join(err, short("routing_key", *body.Key))
	if err == nil && body.Encoding == "base64" {
		payload, err = base64.StdEncoding.DecodeString(*body.Payload)
	} else {
		payload = []byte(*body.Payload)
	}
	body.Payload = nil // free the payload, which may be large
	if err != nil {
		fail(q.w, http.StatusBadRequest, "bad_request", err.Error())
		return
	}
	routed := true
	m := &wire.BasicPublish{Exchange: []byte(exchangeName(name)), RoutingKey: []byte(*body.Key), Mandatory: true}
	ok := a.as(q, q.r.PathValue("vhost"), func(c localClient) (err error) {
		routed, err = c.Publish(m, &p, payload)
		if errors.Is(err, client.ErrNacked) { // a queue is full
			return nil
		}
		return err
	})
	if ok {
		q.answer(map[string]bool{"routed": routed})
	}
}

// gotMessage is a message that was taken from a queue.
type gotMessage struct {
	Bytes       int        `json:"payload_bytes"`
	Redelivered bool       `json:"redelivered"`
	Exchange    string     `json:"exchange"`
	Key         string     `json:"routing_key"`
	Left        uint32     `json:"message_count"`
	Properties  properties `json:"properties"`
	Payload     string     `json:"payload"`
	Encoding    string     `json:"payload_encoding"`
}

func (a *api) getMessages(q *request) {
	body := struct {
		Count    whole  `json:"count"`
		Mode     string `json:"ackmode"`
		Encoding string `json:"encoding"`
		Truncate *whole `json:"truncate"`
	}{Mode: "ack_requeue_true", Encoding: "auto"}
	queue := q.named()
	if queue == nil || !q.read(&body) {
		return
	}
	requeue, reject := false, false
	switch body.Mode {
	case "ack_requeue_false":
	case "ack_requeue_true":
		requeue = true
	case "reject_requeue_true":
		requeue, reject = true, true
	case "reject_requeue_false":
		reject = true
	default:
		fail(q.w, http.StatusBadRequest, "bad_request", "ackmode must be one of ack_requeue_true, reject_requeue_true, ack_requeue_false, reject_requeue_false")
		return
	}
	if body.Count < 1 || body.Count > maxGet {
		fail(q.w, http.StatusBadRequest, "bad_request", fmt.Sprintf("count must be between 1 and %d", maxGet))
		return
	}
	if body.Encoding != "auto" && body.Encoding != "base64" {
		fail(q.w, http.StatusBadRequest, "bad_request", "Unsupported encoding. Please use auto or base64.")
		return
	}
	memory := listen.AnswerMemoryOf(q.r.Context())
	if err := memory.Expect(rabbit.MessageSize(queue)); err != nil {
		fail(q.w, http.StatusServiceUnavailable, "service_unavailable", err.Error())
		return
	}
	list, size := []gotMessage{}, 0
	var unconfirmed error
	ok := a.as(q, q.r.PathValue("vhost"), func(c localClient) error {
		err := c.get(q.r.PathValue("name"), func(m *got) bool {
			shown := m.truncated((*int)(body.Truncate))
			text := body.Encoding == "auto" && utf8.Valid(shown)
			held := len(shown)
			if memory.IsLarge(shown) {
				shown, held = memory.Placeholder(shown, text), len(m.body) // the client does not reuse a buffer of this size
			}
			more := memory.Add(held, listen.JSONSize(shown)+listen.JSONSize(m.properties.Headers))
			list, size = append(list, m.show(shown, text)), size+len(m.body)
			return more && len(list) < int(body.Count) && size < maxGetBytes
		})
		if err == nil && len(list) > 0 {
			unconfirmed = c.settleAll(requeue, reject)
		}
		return err
	})
	if unconfirmed != nil { // the messages may have left the queue all the same, so the client must receive them
		write(q.w, http.StatusServiceUnavailable, map[string]any{"error": "service_unavailable", "reason": unconfirmed.Error(), "messages": list})
	} else if ok {
		q.answer(list)
	}
}

// got is a message with its basic.get-ok fields.
type got struct {
	message
	wire.BasicGetOk
}

// get fetches messages and passes each to the callback, until the callback returns false or the
// queue is empty. It settles none.
func (c localClient) get(queue string, take func(*got) (more bool)) error {
	for more := true; more; {
		c.Send(client.Channel, &wire.BasicGet{Queue: []byte(queue)})
		id, args, err := c.Next()
		if err != nil {
			return err
		}
		if id == wire.IDBasicGetEmpty {
			break
		}
		var m got
		if err := wire.Parse(&m.BasicGetOk, bytes.Clone(args)); err != nil {
			return err
		}
		if m.message, err = c.message(); err != nil {
			return err
		}
		more = take(&m)
	}
	return nil
}

// settleAll settles the fetched messages. It uses a transaction, because only a commit confirms that
// a settlement is durable.
func (c localClient) settleAll(requeue, reject bool) error {
	if err := c.Call(&wire.TxSelect{}, &wire.TxSelectOk{}); err != nil {
		return err
	}
	var m wire.Method = &wire.BasicAck{Multiple: true}
	if requeue || reject {
		m = &wire.BasicNack{Multiple: true, Requeue: requeue}
	}
	c.Send(client.Channel, m)
	if err := c.Call(&wire.TxCommit{}, &wire.TxCommitOk{}); err != nil {
		return err
	}
	return c.Call(&wire.ChannelClose{ReplyCode: 200}, &wire.ChannelCloseOk{})
}

// truncated returns the first limit bytes of the body; all of it if limit is nil or negative.
func (m *got) truncated(limit *int) []byte {
	if limit != nil && *limit >= 0 && *limit < len(m.body) {
		return m.body[:*limit]
	}
	return m.body
}

// show returns a message in its JSON form, with body as its payload: as text, or in base64.
func (m *got) show(body []byte, text bool) gotMessage {
	j := gotMessage{
		Bytes: len(m.body), Redelivered: m.Redelivered, Exchange: string(m.Exchange), Key: string(m.RoutingKey), Left: m.MessageCount,
		Properties: describeProperties(&m.properties),
	}
	if text {
		j.Payload, j.Encoding = string(body), "string"
	} else {
		j.Payload, j.Encoding = base64.StdEncoding.EncodeToString(body), "base64"
	}
	return j
}
