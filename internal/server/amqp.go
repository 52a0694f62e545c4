package server

import (
	"context"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/amqp"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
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
	shared := rabbit.New(rabbit.Options{
		Broker: s.Broker(), Cluster: &s.calls, Access: s.Broker(), Clock: s.opts.Clock, Logger: s.log,
		MaxMessage: int64(c.MaxMessageSize), Audit: s.audit, Budget: s.Budget(),
		RequireLogin: s.opts.Config.RequireLogin,
	})
	software := "Polylog " + s.opts.Version
	s.amqp = amqp.New(shared, amqp.Options{
		Logger: s.log, LoginFrom: rabbit.LoginFrom(c.LoginFrom), Product: c.Product, Version: c.ProductVersion, Software: software,
		AMQP10: (&amqp10.Options{Product: c.Product, Version: c.AMQP10Version, Software: software}).Speak,
	})
	return rabbitService{s.amqp, shared, s.amqp.Listener}, nil
}

// AMQP returns the AMQP server. It returns nil before the node serves, and after the node has
// failed. The AMQP server exists even without a listener, for clients within the process.
func (s *Server) AMQP() *amqp.Server {
	if !s.protocolsStarted() {
		return nil
	}
	return s.amqp
}

// rabbitService adapts one of RabbitMQ's protocols to ops.Clients.
type rabbitService struct {
	service
	shared   *rabbit.Server
	listener *rabbit.Listener
}

// Connections implements ops.Clients.
func (r rabbitService) Connections(ctx context.Context) (all []apitypes.Connection) {
	for _, c := range r.listener.Clients(ctx) {
		all = append(all, ops.DescribeAMQPConnection(&c))
	}
	return all
}

// CountConnections implements ops.Clients.
func (r rabbitService) CountConnections() int { return r.listener.CountClients() }

// CloseConnection implements ops.Clients.
func (r rabbitService) CloseConnection(name, reason string) bool {
	return r.shared.CloseLocalConnection(name, reason)
}
