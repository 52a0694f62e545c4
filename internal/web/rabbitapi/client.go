package rabbitapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// localClient is an in-process AMQP client with a request's credentials.
type localClient struct{ *client.Conn }

// The method as runs fn with an AMQP client that has the request's credentials. On failure it
// writes an error response and returns false.
func (a *api) as(q *request, vhost string, fn func(localClient) error) bool {
	if !q.broker.Metadata.Tenant(vhost) {
		fail(q.w, http.StatusNotFound, "not_found", "vhost_not_found")
		return false
	}
	if !q.mayEnter(vhost) { // an administrator sees the vhost but may lack access
		fail(q.w, http.StatusUnauthorized, "not_authorised", "Access refused.")
		return false
	}
	c, err := a.dial(q.r.Context(), q, vhost)
	if err == nil {
		err = fn(c)
		c.Abort()
	}
	refusal, is := errors.AsType[*client.ClosedError](err)
	switch {
	case err == nil:
		return true
	case !is:
		fail(q.w, http.StatusServiceUnavailable, "service_unavailable", err.Error())
	default:
		q.refusedByAMQP(int(refusal.Code), refusal.Explanation())
	}
	return false
}

// refusedByAMQP writes the response that corresponds to an AMQP reply code.
func (q *request) refusedByAMQP(code int, reason string) {
	switch code {
	case 404:
		fail(q.w, http.StatusNotFound, "not_found", reason)
	case 320: // the cluster is unavailable, or the node is stopping
		fail(q.w, http.StatusServiceUnavailable, "service_unavailable", reason)
	case 403:
		fail(q.w, http.StatusUnauthorized, "not_authorised", reason)
	default:
		fail(q.w, http.StatusBadRequest, "bad_request", reason)
	}
}

// operate runs an operation in the path's vhost, with the rights of the user's AMQP connections.
// On failure it writes an error response in AMQP's words and returns false. The parameter queue
// names the queue that the operation concerns, if any.
//
// The operation does not use AMQP, but the request holds a connection meanwhile: as in RabbitMQ,
// it counts toward the connection and channel limits of the user and the vhost.
func (a *api) operate(q *request, queue string, operation func(context.Context, *ops.Operator) error) bool {
	return a.operateWithClient(q, queue, func(ctx context.Context, o *ops.Operator, _ localClient) error { return operation(ctx, o) })
}

// operateWithClient is like operate, and also passes the connection that the request holds.
func (a *api) operateWithClient(q *request, queue string, operation func(context.Context, *ops.Operator, localClient) error) bool {
	vhost := q.r.PathValue("vhost")
	ctx, cancel := context.WithTimeout(q.r.Context(), clientTime)
	defer cancel()
	var err error
	if !a.as(q, vhost, func(c localClient) error { err = operation(ctx, q.ops.AsAMQPClient(vhost), c); return nil }) {
		return false
	}
	switch {
	case err == nil:
		return true
	case ctx.Err() != nil:
		Unavailable(q.w, err)
	case errors.Is(err, ops.ErrStream):
		fail(q.w, http.StatusBadRequest, "bad_request", "queue.purge not supported by stream queues "+called("queue", queue, vhost))
	case ops.KindOf(err) == ops.NotFound:
		fail(q.w, http.StatusNotFound, "not_found", err.Error())
	default:
		q.refusedByAMQP(refusal.Explain(err, vhost, queue))
	}
	return false
}

// withoutLineBreaks cleans a name as RabbitMQ does when it declares or binds an object.
var withoutLineBreaks = strings.NewReplacer("\r", "", "\n", "").Replace

func (a *api) dial(ctx context.Context, q *request, vhost string) (localClient, error) {
	s := a.node.AMQP()
	if s == nil {
		return localClient{}, errors.New("the server is starting")
	}
	ctx, cancel := context.WithTimeout(ctx, clientTime)
	defer cancel()
	c, err := s.ConnectFor(ctx, q.host, &client.Login{Vhost: vhost, User: q.user, Mechanisms: []string{client.Inside}, Name: "management API"})
	if err != nil {
		return localClient{}, fmt.Errorf("connecting to AMQP: %w", err)
	}
	c.Within(clientTime)
	c.BeforeLargeBody = a.node.Budget().BeforeCopy // the queue's read buffer is garbage by then
	return localClient{c}, nil
}

// message is an AMQP message. Its body is valid until the client's next read.
type message struct {
	properties field.Properties
	body       []byte
}

// message reads the content header and body that follow an AMQP method frame.
func (c localClient) message() (m message, err error) {
	content, err := c.Content()
	if err != nil {
		return m, err
	}
	if err := m.properties.Parse(bytes.Clone(content.Properties)); err != nil {
		return m, fmt.Errorf("reading properties: %w", err)
	}
	m.body = content.Body
	return m, nil
}
