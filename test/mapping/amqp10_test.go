package mapping

import (
	"slices"
	"unicode/utf8"

	amqp10 "github.com/Azure/go-amqp"
)

func (c *clients) connectAMQP10() {
	conn, err := amqp10.Dial(c.ctx, c.server.AMQP(), nil)
	c.check(err)
	c.t.Cleanup(func() { _ = conn.Close() })
	c.session, err = conn.NewSession(c.ctx, nil)
	c.check(err)
	c.sender, err = c.session.NewSender(c.ctx, "", nil)
	c.check(err)
}

// textOrBinary returns a header's value in the type that AMQP gives it.
func textOrBinary(b []byte) any {
	switch {
	case b == nil:
		return nil
	case utf8.Valid(b) && !slices.Contains(b, 0):
		return string(b)
	}
	return b
}

func (c *clients) writeAMQP10(to string, m *message) error {
	out := amqp10.NewMessage(m.body)
	out.Properties, out.ApplicationProperties = &amqp10.MessageProperties{To: new("/queues/" + to)}, map[string]any{}
	for _, h := range m.headers {
		out.ApplicationProperties[h.Key] = textOrBinary(h.Value)
	}
	return c.sender.Send(c.ctx, out, nil)
}

// readAMQP10 settles nothing, so that a queue keeps its messages for the next reader.
func (c *clients) readAMQP10(from string, want []*message) {
	options := &amqp10.ReceiverOptions{Credit: int32(len(want))}
	if !isQueue(from) {
		options.Filters = []amqp10.LinkFilter{amqp10.NewLinkFilter("rabbitmq:stream-offset-spec", 0, "first")}
	}
	receiver, err := c.session.NewReceiver(c.ctx, "/queues/"+from, options)
	c.check(err)
	for _, m := range want {
		got, err := receiver.Receive(c.ctx, nil)
		c.check(err)
		contentType := ""
		if p := got.Properties; p != nil && p.ContentType != nil {
			contentType = *p.ContentType
		}
		if got.ApplicationProperties == nil {
			got.ApplicationProperties = map[string]any{}
		}
		c.compare(m, "amqp10", showAMQP(got.GetData(), contentType, got.ApplicationProperties), m.wantAMQP10())
	}
	c.check(receiver.Close(c.ctx))
}

// wantAMQP10 returns what an AMQP 1.0 client reads: the 0-9-1 message, as far as the stricter types allow.
func (m *message) wantAMQP10() string {
	body, contentType, table := m.wantAMQP()
	for name, v := range table {
		if s, ok := v.(string); ok {
			table[name] = textOrBinary([]byte(s))
		}
	}
	if slices.ContainsFunc([]byte(contentType), func(b byte) bool { return b >= utf8.RuneSelf }) {
		contentType = "" // a symbol is ASCII
	}
	return showAMQP(body, contentType, table)
}
