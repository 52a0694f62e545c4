package server

import (
	"cmp"
	"context"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/kafka"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/security/oauth"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/group"
)

const protocolKafka = "kafka"

func kafkaProtocol() *protocol {
	return &protocol{
		name: protocolKafka, title: "Kafka",
		endpoint: func(c *config.Config) config.Endpoint { return c.Kafka.Endpoint },
		start:    startKafka,
	}
}

func startKafka(s *Server) (service, error) {
	c := &s.opts.Config.Kafka
	subjects, err := listen.ParseMapping(c.TLSPrincipalMapping)
	if err != nil {
		return nil, fmt.Errorf("kafka.tls-principal-mapping: %w", err)
	}
	return kafkaService{kafka.New(kafka.Options{
		Broker:             s.Broker(),
		Access:             s.Broker(),
		Policy:             access.Policy{Insecure: s.opts.Config.Insecure},
		DataDir:            s.dataDir(),
		Clock:              s.opts.Clock,
		Logger:             s.log,
		CompactionMemory:   int64(c.CompactionMemory),
		Subjects:           subjects,
		LoginLifetime:      c.LoginLifetime,
		Tokens:             s.oauth,
		AllowWithoutRules:  c.AllowWithoutRules,
		Audit:              s.audit,
		Budget:             s.Budget(),
		Rack:               s.rack,
		FetchFromFollowers: c.FetchFromFollowers,
		Followers:          s.members,
		RequireLogin:       s.opts.Config.RequireLogin,
		BeyondEnd:          s.readBeyondEnd,
	})}, nil
}

// KafkaAllowsWithoutRules implements ops.Node.
func (s *Server) KafkaAllowsWithoutRules() bool { return s.opts.Config.Kafka.AllowWithoutRules }

// kafkaService adapts the Kafka server to ops.Clients and ops.Timed.
type kafkaService struct{ *kafka.Server }

// Connections implements ops.Clients.
func (k kafkaService) Connections(context.Context) (all []apitypes.Connection) {
	for _, c := range k.Server.Connections() {
		all = append(all, apitypes.Connection{
			Name: c.Name, Address: c.Client, Client: cmp.Or(c.ClientID, c.Software), Software: c.Software, User: c.User,
			Connected: c.Since.UnixMilli(), TLS: c.TLS, Rack: c.Rack, CrossRack: c.CrossRack,
		})
	}
	return all
}

// CountConnections implements ops.Clients.
func (k kafkaService) CountConnections() int { return len(k.Server.Connections()) }

// CloseConnection implements ops.Clients.
func (k kafkaService) CloseConnection(name, _ string) bool { return k.Server.CloseConnection(name) }

// Latencies implements ops.Timed.
func (k kafkaService) Latencies() (produce, fetch ops.Histogram) { return k.Server.Latencies() }

// kafkaListener is one of Kafka's listeners, each of which has its own advertised address.
type kafkaListener struct {
	key        string // in broker.Node.Addresses and member.Info.Addresses
	advertised string // "" if none is configured
	bound      string // "" if the listener is off
}

func (s *Server) kafkaListeners() []kafkaListener {
	c := &s.opts.Config.Kafka
	return []kafkaListener{
		{kafka.PlaintextListener, c.Advertise, s.Address(protocolKafka, false)},
		{kafka.TLSListener, c.TLSAdvertise, s.Address(protocolKafka, true)},
		{kafka.InternalListener, c.InternalAdvertise, s.InternalAddress(protocolKafka)},
	}
}

// self describes this node to clients. Without a configured address, a protocol advertises the
// address that the client connected to.
func (s *Server) self(id record.NodeID) broker.Node {
	n := broker.Node{ID: id, Addresses: map[string]string{}}
	for _, l := range s.kafkaListeners() {
		n.Addresses[l.key] = l.advertised
	}
	return n
}

// groups are the settings of consumer groups.
func (s *Server) groups() group.Settings {
	g := group.DefaultSettings()
	g.InitialDelay = int32(s.opts.Config.Kafka.GroupInitialRebalanceDelay.Milliseconds())
	g.Retention = s.opts.Config.Kafka.OffsetsRetention.Milliseconds()
	return g
}

// prepareOAuth loads the key set if it is a file. A key set at a URL is fetched at the first
// login.
func (s *Server) prepareOAuth() error {
	c := &s.opts.Config.Kafka.OAuth
	if c.JWKS == "" {
		return nil
	}
	tokens, err := oauth.New(oauth.Options{
		Keys: c.JWKS, Issuer: c.Issuer, Audience: c.Audience, UserClaim: c.UserClaim, Clock: s.opts.Clock, Logger: s.log,
	})
	if err != nil {
		return &Refusal{Setting: "kafka.oauth-jwks", Err: err, Way: "name the file or the URL of the provider's JSON Web Key Set"}
	}
	s.oauth = tokens
	return nil
}
