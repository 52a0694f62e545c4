package membership

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

// Warning describes a mistake in the nodes' settings that Health does not cover, "" if there is
// none.
func (s *Status) Warning() string {
	for i := range s.Nodes {
		n := &s.Nodes[i]
		for _, a := range n.Addresses {
			// Nodes on different machines all have the default listener, on their own loopback.
			if isLoopback(a.Address) && !isLoopback(n.Peers) {
				continue
			}
			if ids := s.advertising(a.Protocol, a.Address); len(ids) > 1 {
				return fmt.Sprintf("nodes %s advertise the same Kafka address %s, so clients cannot reach the leaders of most partitions: "+
					"give each node its own --%s-advertise; a load balancer can only be the bootstrap address",
					listed(ids), a.Address, strings.ReplaceAll(a.Protocol, "+", "-"))
			}
		}
	}
	return ""
}

// advertising returns the reachable nodes that have an address for a protocol. A lost node
// does not count, since its replacement may have the same.
func (s *Status) advertising(protocol, address string) (ids []record.NodeID) {
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Reachable() && strings.EqualFold(n.Address(protocol), address) {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// isLoopback reports whether an address is a literal loopback address with a port.
func isLoopback(address string) bool {
	at, err := netip.ParseAddrPort(address)
	return err == nil && at.Addr().IsLoopback()
}

// listed returns "1, 2 and 3" for two or more nodes.
func listed(ids []record.NodeID) string {
	var texts []string
	for _, id := range ids[:len(ids)-1] {
		texts = append(texts, fmt.Sprint(id))
	}
	return fmt.Sprintf("%s and %d", strings.Join(texts, ", "), ids[len(ids)-1])
}

// pendingAdvice is the latest divergenceAdvice, which is logged once it has lasted adviceAfter.
type pendingAdvice struct {
	text   string
	since  time.Time
	logged bool
}

// logFindings logs what only an operator can correct, whenever it changes.
func (m *Manager) logFindings() {
	s := m.Status()
	warning, advice := s.Warning(), s.divergenceAdvice()
	if warning != "" && warning != m.loggedWarning {
		m.o.Logger.Warn(warning)
	}
	m.loggedWarning = warning
	switch a := &m.advice; {
	case advice != a.text:
		*a = pendingAdvice{text: advice, since: time.Now()}
	case advice != "" && !a.logged && time.Since(a.since) >= adviceAfter:
		a.logged = true
		m.o.Logger.Error("replicas have diverged", "advice", advice)
	}
}
