package ops

import (
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// AsAMQPClient returns an Operator for the same principal in an existing vhost, with the rights
// that RabbitMQ's management API grants:
//
//   - Tags give no permission on queues and exchanges, even to an administrator.
//   - Exclusive queues are locked, and a queue's properties must suit its type.
//   - A policymaker may change policies. The caller checks what a policy can affect.
func (o *Operator) AsAMQPClient(vhost string) *Operator {
	client := *o
	client.Tenant, client.Who.Via = vhost, access.ViaManagement
	return &client
}

// ViaManagement reports whether the Operator comes from AsAMQPClient.
func (o *Operator) ViaManagement() bool { return o.Who.Via == access.ViaManagement }

// checkLock refuses an AMQP client's access to another connection's exclusive queue.
func (o *Operator) checkLock(q *queues.Queue) error {
	if !o.ViaManagement() {
		return nil
	}
	return q.CheckLock(nil)
}

// amqpError is an error of package amqp, without the reply code's name in its text.
type amqpError struct {
	text  string
	cause error
}

func (e amqpError) Error() string { return e.text }
func (e amqpError) Unwrap() error { return e.cause }

// FromAMQP gives an error from a check of package amqp an ErrorKind. It returns nil for nil.
func FromAMQP(err error) error {
	if err == nil {
		return nil
	}
	const accessRefused = 403
	code, text := refusal.Explain(err, "", "")
	if code == accessRefused {
		return kindError{Denied, amqpError{text, err}}
	}
	return kindError{Invalid, amqpError{text, err}}
}
