package rabbit_test

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// forbid refuses one action on one type of resource.
type forbid struct {
	action access.Action
	on     access.Type
}

func (f forbid) Authorize(_ access.Principal, a access.Action, r access.Resource) error {
	if a == f.action && r.Type == f.on {
		return access.ErrDenied
	}
	return nil
}

// A method is refused if the user lacks any permission that the method's row lists, and the
// server checks no other permission.
func TestPermissions(t *testing.T) {
	b := openBroker(t)
	name := []byte("q")
	dead := field.Table(nil).AppendString("x-dead-letter-exchange", "d")
	alternate := field.Table(nil).AppendString("alternate-exchange", "d")
	examples := map[wire.ID][]wire.Method{
		wire.IDExchangeDeclare: {&wire.ExchangeDeclare{Exchange: name, Type: []byte("fanout"), Arguments: alternate}, &wire.ExchangeDeclare{Exchange: name, Passive: true}},
		wire.IDExchangeDelete:  {&wire.ExchangeDelete{Exchange: name}},
		wire.IDExchangeBind:    {&wire.ExchangeBind{Source: name, Destination: name}},
		wire.IDExchangeUnbind:  {&wire.ExchangeUnbind{Source: name, Destination: name}},
		wire.IDQueueDeclare:    {&wire.QueueDeclare{Queue: name, Arguments: dead}, &wire.QueueDeclare{Queue: name, Passive: true}},
		wire.IDQueueBind:       {&wire.QueueBind{Queue: name, Exchange: name}},
		wire.IDQueueUnbind:     {&wire.QueueUnbind{Queue: name, Exchange: name}},
		wire.IDQueuePurge:      {&wire.QueuePurge{Queue: name}},
		wire.IDQueueDelete:     {&wire.QueueDelete{Queue: name}},
		wire.IDBasicConsume:    {&wire.BasicConsume{Queue: name}},
		wire.IDBasicGet:        {&wire.BasicGet{Queue: name}},
		wire.IDBasicPublish:    {&wire.BasicPublish{Exchange: []byte("none")}},
	}
	documented := documentedPermissions(t)
	for method := range examples {
		if documented[method] == nil {
			t.Errorf("the manual has no row for %s", method)
		}
	}
	for method, needs := range documented {
		for a := access.Produce; a <= access.Replay; a++ {
			for _, on := range []access.Type{access.Topic, access.Exchange} {
				refused := false
				for _, m := range examples[method] {
					p := open(t, server(t, b, forbid{a, on}))
					p.channel(1)
					p.raw(append(wire.AppendMethod(nil, 1, m), contentOf(m)...))
					f, ok := p.next(false)
					if id, args, _ := wire.SplitMethod(f.Payload); ok && id == wire.IDChannelClose {
						var c wire.ChannelClose
						if err := wire.Parse(&c, args); err != nil {
							t.Fatal(err)
						}
						refused = refused || c.ReplyCode == uint16(refusal.AccessRefused) && bytes.Contains(c.ReplyText, []byte("refused for user 'guest'"))
					}
				}
				if want := slices.Contains(needs, fmt.Sprintf("%s %s", a, on)); refused != want {
					t.Errorf("%s without %s %s: refused is %v", method, a, on, refused)
				}
			}
		}
	}
}

func contentOf(m wire.Method) []byte {
	if m.ID() != wire.IDBasicPublish {
		return nil
	}
	return wire.AppendContentHeader(nil, 1, 0, &field.Properties{})
}

// documentedPermissions returns the permissions of each method from the manual's table, which
// package amqp's TestSupportMatrix keeps equal to the table in its code.
func documentedPermissions(t *testing.T) map[wire.ID][]string {
	t.Helper()
	doc, err := os.ReadFile("../../../docs/reference/amqp.md")
	if err != nil {
		t.Fatal(err)
	}
	needs := map[wire.ID][]string{}
	for line := range strings.Lines(string(doc)) {
		var class, number wire.ID
		if _, err := fmt.Sscanf(line, "| %d, %d |", &class, &number); err == nil {
			cell := strings.TrimSpace(strings.Split(line, "|")[3])
			needs[class<<16|number] = strings.Split(strings.ReplaceAll(cell, "queue", "topic"), ", ")
		}
	}
	return needs
}
