package amqp

import (
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// mechanisms returns the offered SASL mechanisms, in the order that most clients prefer.
func (s *session) mechanisms() string {
	if s.OffersExternal() {
		return "PLAIN AMQPLAIN EXTERNAL"
	}
	return "PLAIN AMQPLAIN"
}

// mechanismOf returns the mechanism of a name, nil for one that is not offered.
func (s *session) mechanismOf(name string) rabbit.Mechanism {
	switch {
	case name == "PLAIN":
		return s.Plain
	case name == "AMQPLAIN":
		return s.amqplain
	case name == "EXTERNAL" && s.OffersExternal():
		return s.External
	case name == client.Inside && s.InProcess():
		return s.Trusted
	}
	return nil
}

// amqplain implements RabbitMQ's AMQPLAIN mechanism. The response is a field table without its
// length prefix.
func (s *session) amqplain(response []byte) (user string, ok bool) {
	t := field.Table(response)
	if !t.Valid() {
		return "", false
	}
	login, ok1 := t.Get("LOGIN")
	pass, ok2 := t.Get("PASSWORD")
	u, ok3 := login.Str()
	p, ok4 := pass.Str()
	return string(u), ok1 && ok2 && ok3 && ok4 && s.Authenticate(string(u), string(p))
}
