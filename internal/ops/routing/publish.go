package routing

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Publishing is a persistent message for an exchange.
type Publishing struct {
	RoutingKey, ContentType string
	Headers                 apitypes.Arguments
	Body                    []byte
}

// Publish sends a message through an exchange as an AMQP client does, and returns once it is
// durable. It reports whether any queue got it. The principal must be allowed to write to the exchange.
func (o *Operator) Publish(ctx context.Context, exchange string, m *Publishing) (routed bool, err error) {
	if _, err := o.exchange(access.Produce, exchange); err != nil {
		return false, err
	}
	if len(m.RoutingKey) > math.MaxUint8 || len(m.ContentType) > math.MaxUint8 {
		return false, ops.Errorf(ops.Invalid, "a routing key or content type has at most 255 bytes")
	}
	headers, err := ops.EncodeArguments(m.Headers)
	if err != nil {
		return false, err
	}
	const persistent = 2
	p := &field.Properties{
		Flags:        field.HasDeliveryMode,
		DeliveryMode: persistent,
		ContentType:  []byte(m.ContentType),
		Headers:      field.Table(headers),
	}
	if m.ContentType != "" {
		p.Flags |= field.HasContentType
	}
	if len(headers) > 0 {
		p.Flags |= field.HasHeaders
	}
	c, err := o.connectAMQP(ctx)
	if err != nil {
		return false, fromAMQPClient(err)
	}
	defer c.Abort()
	defer context.AfterFunc(ctx, c.Abort)()
	routed, err = c.Publish(&wire.BasicPublish{Exchange: []byte(exchange), RoutingKey: []byte(m.RoutingKey), Mandatory: true}, p, m.Body)
	return routed, fromAMQPClient(err)
}

// connectAMQP opens an in-process connection with the principal's rights. An administrator, who
// may lack permissions in the vhost, gets the server's.
func (o *Operator) connectAMQP(ctx context.Context) (*client.Conn, error) {
	login := &client.Login{Vhost: o.Tenant, Mechanisms: []string{client.Inside}, Name: "console"}
	if notAdministrator := o.RequireAdministrator(); notAdministrator != nil {
		login.User = o.Who.Name
		if login.User == "" { // no name would mean the server
			return nil, notAdministrator
		}
	}
	server := o.node.AMQP()
	if server == nil {
		return nil, errors.New("the server is not serving")
	}
	return server.ConnectFor(ctx, o.Who.Host, login)
}

// fromAMQPClient gives the error of an in-process connection its kind. It returns nil for nil.
func fromAMQPClient(err error) error {
	if errors.Is(err, client.ErrNacked) {
		return ops.Errorf(ops.Conflict, "a bound queue has refused the message, for example because it is full; other queues may have got it")
	}
	if closed, ok := errors.AsType[*client.ClosedError](err); ok {
		const connectionForced, accessRefused, notFound, notAllowed = 320, 403, 404, 530
		kind := ops.Invalid
		switch closed.Code {
		case connectionForced:
			kind = ops.Unavailable
		case accessRefused, notAllowed:
			kind = ops.Denied
		case notFound:
			kind = ops.NotFound
		}
		return ops.Errorf(kind, "%s", closed.Explanation())
	}
	if err != nil {
		return fmt.Errorf("publishing: %w", err)
	}
	return nil
}
