package server

import "github.com/polylog-mq/polylog/internal/lib/egress"

// Egress returns the dialer for addresses that users choose for connectors and mirrors.
func (s *Server) Egress() *egress.Dialer {
	allow, _ := egress.ParseAllowList(s.opts.Config.AllowHosts) // checked when the settings were loaded
	return &egress.Dialer{Allow: allow, Listeners: s.clusterListeners}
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
