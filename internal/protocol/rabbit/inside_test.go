package rabbit_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// In-process clients need no password. Without a user name they may do everything in the vhost;
// with one they have that user's permissions.
func TestInside(t *testing.T) {
	b := openBroker(t)
	s := server(t, b, nil)
	failed := make(chan error, 1)
	b.Metadata.PutUser(nil, &metadata.UserSpec{Name: "bob", Password: "x"}, func(_ bool, err error) { failed <- err })
	if err := <-failed; err != nil {
		t.Fatal(err)
	}
	b.Metadata.SetPermission(nil, "bob", "/", "", "", "^mine$", func(err error) { failed <- err })
	if err := <-failed; err != nil {
		t.Fatal(err)
	}
	as := func(user string) (*client.Conn, error) {
		c, err := s.Connect(t.Context(), &client.Login{Vhost: "/", User: user, Mechanisms: []string{client.Inside}, Name: "Shovel x"})
		if err == nil {
			t.Cleanup(c.Abort)
			c.Within(time.Minute)
		}
		return c, err
	}
	refused := func(err error, what string) {
		t.Helper()
		if closed, ok := errors.AsType[*client.ClosedError](err); !ok || !strings.Contains(closed.Text, what) {
			t.Errorf("%v, want a refusal: %s", err, what)
		}
	}
	_, err := as("nobody")
	refused(err, "Login was refused")
	bob, err := as("bob")
	if err != nil {
		t.Fatal(err)
	}
	refused(bob.Call(&wire.QueueDeclare{Queue: []byte("mine")}, &wire.QueueDeclareOk{}), "access to queue 'mine'")
	nobody, err := as("")
	if err != nil {
		t.Fatal(err)
	}
	if err := nobody.Call(&wire.QueueDeclare{Queue: []byte("mine")}, &wire.QueueDeclareOk{}); err != nil {
		t.Fatal(err)
	}
	if err := nobody.Call(&wire.ConfirmSelect{}, &wire.ConfirmSelectOk{}); err != nil {
		t.Fatal(err)
	}
	m := (&wire.BasicPublish{RoutingKey: []byte("mine")}).Append(nil, client.Channel)
	nobody.Write(wire.AppendContentHeader(m, client.Channel, 0, &field.Properties{Flags: field.HasUserID, UserID: []byte("anybody")}))
	if id, _, err := nobody.Next(); err != nil || id != wire.IDBasicAck {
		t.Errorf("%s, %v; want basic.ack for a message in anybody's name", id, err)
	}
}
