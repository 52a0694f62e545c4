package rabbit_test

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// A user may publish with another user-id exactly while it has the impersonator tag.
func TestImpersonator(t *testing.T) {
	b := openBroker(t)
	p := open(t, server(t, b, nil))
	p.channel(1)
	p.queue(1, wire.QueueDeclare{Queue: []byte("q")})
	tag := func(tags ...string) {
		t.Helper()
		failed := make(chan error, 1)
		b.Metadata.PutUser(nil, &metadata.UserSpec{Name: "guest", KeepPassword: true, Tags: tags}, func(_ bool, err error) { failed <- err })
		if err := <-failed; err != nil {
			t.Fatal(err)
		}
	}
	as := field.Properties{Flags: field.HasUserID, UserID: []byte("somebody")}
	tag("administrator", rabbit.ImpersonatorTag)
	p.publish(1, &wire.BasicPublish{RoutingKey: []byte("q")}, as, "m")
	p.send(1, &wire.BasicGet{Queue: []byte("q"), NoAck: true})
	expect[wire.BasicGetOk](p, 1)
	if props, _ := p.content(1); string(props.UserID) != "somebody" {
		t.Errorf("it comes from %q", props.UserID)
	}
	tag("administrator")
	p.publish(1, &wire.BasicPublish{RoutingKey: []byte("q")}, as, "m")
	p.refused(1, refusal.PreconditionFailed, "PRECONDITION_FAILED - user_id property set to 'somebody' but authenticated user was 'guest'")
}
