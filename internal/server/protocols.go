package server

import (
	"context"
	"net"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/healthcollector"
	"github.com/polylog-mq/polylog/internal/ops/productioncheck"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/protocol/sns"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// protocols is the table of protocols, in the order in which they are started and shown. Each
// is described in the file of its name.
func protocols() []*protocol {
	return []*protocol{
		kafkaProtocol(), amqpProtocol(), mqttProtocol(), stompProtocol(), awsProtocol(),
		redisProtocol(), registryProtocol(), sqlProtocol(), connectProtocol(), httpProtocol(),
	}
}

// protocol describes how to bind and start one protocol.
type protocol struct {
	// name is the prefix of the protocol's settings, and its label in logs, metrics and /v1/node.
	name string
	// title and hint supply ops.Listener's Title and Hint.
	title, hint string
	endpoint    func(*config.Config) config.Endpoint

	// optionalAddress is a default address that another program may already have. The protocol
	// then stays off, and the server starts anyway.
	optionalAddress string
	// optional and marker are set with optionalAddress: see chooseDefaultPorts. The marker is an
	// empty file in the data folder.
	optional func(*config.Config) *config.OptionalEndpoint
	marker   string
	// optionalClientCert admits TLS clients without a certificate although tls-client-ca is set.
	optionalClientCert bool
	// alpn lists the application protocols that TLS offers.
	alpn []string
	// webSocket applies to the WebSocket listeners, if the protocol has any.
	webSocket func(*config.Config) listen.WebSocket

	// start creates the protocol's server, once the broker is ready. It is called only if the
	// protocol has a listener, or if inProcess is set. It is nil for HTTP, which starts earlier.
	start func(*Server) (service, error)
	// inProcess means that the protocol also has clients inside this process.
	inProcess bool
}

// service is a protocol's server. If it also implements ops.Clients, its connections appear in
// the console and the metrics.
type service interface {
	// Serve accepts connections until the listener is closed.
	Serve(net.Listener) error
	// Shutdown answers the requests in flight until ctx ends, and closes all connections.
	Shutdown(ctx context.Context)
}

// internalService is a service that tells the clients of its internal listener from the others.
type internalService interface {
	// ServeInternal is Serve for the internal listener.
	ServeInternal(net.Listener) error
}

type runningService struct {
	service
	protocol *protocol
}

// startProtocols starts the protocols that are switched on. They have no clients until acceptClients.
func (s *Server) startProtocols() error {
	for _, p := range protocols() {
		if p.start == nil || !p.inProcess && len(s.of(p.name)) == 0 {
			continue
		}
		service, err := p.start(s)
		if err != nil {
			return err
		}
		s.services = append(s.services, runningService{service, p})
	}
	ops.ServeConnections(s)
	ops.ServeOperations(s)
	ops.ServeLinks(s)
	productioncheck.ServeSetup(s)
	healthcollector.ServeReplicas(s)
	sns.ServeForwarded(s.Broker(), &s.calls)
	return nil
}

// acceptClients lets the protocols accept their connections, whenever the node is fit to serve.
func (s *Server) acceptClients() {
	s.running.Go(func() { s.shedWhileUnfit(s.halted) })
	for _, r := range s.services {
		port := s.shedder.Port(r.protocol.name)
		s.accept(r.protocol.name, func(l listener) error {
			if inner, ok := r.service.(internalService); ok && l.internal {
				return inner.ServeInternal(port.Listener(l))
			}
			return r.Serve(port.Listener(l))
		})
	}
}

// protocolsStarted reports whether the fields that the protocols set when they start may be read.
func (s *Server) protocolsStarted() bool {
	state := s.State()
	return state == ops.Serving || state == ops.Stopping
}

// Protocols implements ops.Node.
func (s *Server) Protocols() (all []ops.Protocol) {
	if !s.protocolsStarted() {
		return nil
	}
	for _, r := range s.services {
		if clients, ok := r.service.(ops.Clients); ok {
			all = append(all, ops.Protocol{Name: r.protocol.name, Title: r.protocol.title, Clients: clients})
		}
	}
	return all
}
