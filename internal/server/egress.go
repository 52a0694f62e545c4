package server

import (
	"net"
	"strings"

	reference "github.com/polylog-mq/polylog/internal/bridge/secret"
	"github.com/polylog-mq/polylog/internal/lib/egress"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
)

// Egress returns the dialer for addresses that users choose for connectors and mirrors.
func (s *Server) Egress() *egress.Dialer {
	allow, _ := egress.ParseAllowList(s.opts.Config.AllowHosts) // checked when the settings were loaded
	return &egress.Dialer{Allow: allow, AllowSetting: "connect.allow-hosts", Listeners: s.clusterListeners}
}

// linkEgress returns the dialer for shovels and federation. They may call this cluster's own
// listeners, for which their authors need the rights (ADR 67).
func (s *Server) linkEgress() client.Network {
	hosts := s.opts.Config.LinkAllowHosts
	if strings.TrimSpace(hosts) == "" {
		return new(net.Dialer)
	}
	allow, _ := egress.ParseAllowList(hosts) // checked when the settings were loaded
	return &egress.Dialer{Allow: allow, AllowSetting: "links.allow-hosts"}
}

// secrets returns the resolver for mirrors, shovels and federation.
func (s *Server) secrets() reference.Resolver {
	c := &s.opts.Config.Secrets
	return reference.Resolver{
		EnvPrefixes: []reference.Setting{{Name: "secrets.env-prefix", Value: c.EnvPrefix}},
		Dir:         reference.Setting{Name: "secrets.dir", Value: c.Dir},
	}
}

// connectorSecrets is like secrets, with the settings that only connectors have.
func (s *Server) connectorSecrets() reference.Resolver {
	r, c := s.secrets(), &s.opts.Config.Connect
	r.EnvPrefixes = append(r.EnvPrefixes, reference.Setting{Name: "connect.env-prefix", Value: c.EnvPrefix})
	if c.SecretsDir != "" || r.Dir.Value == "" {
		r.Dir = reference.Setting{Name: "connect.secrets-dir", Value: c.SecretsDir}
	}
	return r
}

// clusterListeners returns this node's listeners, and those that the other nodes have registered.
func (s *Server) clusterListeners() (all []egress.Listener) {
	for _, l := range s.listeners {
		all = append(all, egress.Listener{Address: l.Addr().String(), Bound: true})
	}
	b := s.Broker()
	if b == nil {
		return all
	}
	for _, n := range b.Metadata.Members().Nodes() {
		all = append(all, egress.Listener{Address: n.Peers})
		for _, a := range n.Addresses {
			all = append(all, egress.Listener{Address: a.Address})
		}
	}
	return all
}
