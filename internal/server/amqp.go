package server

import (
	"context"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/protocol/amqp"
	"github.com/polylog-mq/polylog/internal/server/config"
)

func amqpProtocol() *protocol {
	return &protocol{
		name: "amqp", title: "AMQP", hint: "guest, guest",
		endpoint:           func(c *config.Config) config.Endpoint { return c.AMQP.Endpoint },
		optionalClientCert: true,
		start:              startAMQP,
		inProcess:          true, // shovels, federation and RabbitMQ's management API
	}
}

func startAMQP(s *Server) (service, error) {
	c := &s.opts.Config.AMQP
	s.amqp = amqp.New(amqp.Options{
		Broker: s.Broker(), Cluster: &s.calls, Access: s.Broker(), Clock: s.opts.Clock, Logger: s.log,
		Product: c.Product, Version: c.ProductVersion, Software: "Polylog " + s.opts.Version,
		LoginFrom: amqp.LoginFrom(c.LoginFrom), MaxMessage: int64(c.MaxMessageSize), Audit: s.audit, Budget: s.Budget(),
	})
	return amqpService{s.amqp}, nil
}

// AMQP returns the AMQP server, nil until the node serves and once it has failed. It
// exists even without a listener, for clients within the process.
func (s *Server) AMQP() *amqp.Server {
	if !s.protocolsStarted() {
		return nil
	}
	return s.amqp
}

// amqpService adapts the AMQP server to ops.Clients.
type amqpService struct{ *amqp.Server }

// Connections implements ops.Clients.
func (a amqpService) Connections(ctx context.Context) (all []ops.Connection) {
	for _, c := range a.Server.Connections(ctx) {
		deliveries := new(ops.Deliveries)
		for _, ch := range c.Channels {
			deliveries.Unacknowledged += ch.Unacked
			deliveries.Acknowledged += ch.Counts.Acknowledged
		}
		all = append(all, ops.Connection{
			Name: c.Name, Address: c.Client, Client: ops.AMQPClientName(&c), Software: amqpSoftware(&c), User: c.User,
			Since: c.Since, TLS: c.TLS != nil, Blocked: c.Blocked, Deliveries: deliveries,
		})
	}
	return all
}

// CountConnections implements ops.Clients.
func (a amqpService) CountConnections() int { return int(a.Counts().Connections) }

// amqpSoftware returns the name and version of a client's library, "" if it has not sent them.
func amqpSoftware(c *amqp.ConnectionInfo) string {
	name, ok := c.Properties.Get("product")
	if !ok {
		return ""
	}
	product, _ := name.Str()
	version, _ := c.Properties.Get("version")
	number, _ := version.Str()
	return strings.TrimSpace(string(product) + " " + string(number))
}
