package membership

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/fitness"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// Warning describes a mistake in the nodes' settings or a slow disk, which Health does not cover. It is
// "" if there is none.
func (s *Status) Warning() string {
	// An unreachable node's replacement may use the same address, and a starting node's addresses
	// may be left from its previous start.
	advertising := map[member.Address][]record.NodeID{}
	key := func(a member.Address) member.Address {
		return member.Address{Protocol: a.Protocol, Address: strings.ToLower(a.Address)}
	}
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Reachable() && n.State != Starting {
			for _, a := range n.Addresses {
				advertising[key(a)] = append(advertising[key(a)], n.ID)
			}
		}
	}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		for _, a := range kafkaAddresses(n.Addresses) {
			// Nodes on different machines may all advertise the same default loopback address,
			// which is not a conflict.
			if ids := advertising[key(a)]; len(ids) > 1 && (!isLoopback(a.Address) || isLoopback(n.Peers)) {
				return fmt.Sprintf("nodes %s advertise the same Kafka address %s, so clients cannot reach the leaders of most partitions: "+
					"give each node its own --%s-advertise; a load balancer can only be the bootstrap address",
					listed(ids), a.Address, strings.ReplaceAll(a.Protocol, "+", "-"))
			}
		}
	}
	return s.slowDiskWarning()
}

// slowDiskWarning names the first node with a steadily slow disk, and is "" if there is none.
func (s *Status) slowDiskWarning() string {
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Verdict.Has(fitness.SlowDisk) {
			return fmt.Sprintf("the disk of node %d is slow: its writes have lately taken over %v, and %d times as long as the other nodes', "+
				"so it leads only shards that no other node can; check the disk", n.ID, fitness.SlowWrite, fitness.SlowFactor)
		}
	}
	return ""
}

// kafkaAddresses selects the addresses that are advertised to Kafka's clients, on any listener.
func kafkaAddresses(all []member.Address) []member.Address {
	return slices.DeleteFunc(slices.Clone(all), func(a member.Address) bool { return !strings.HasPrefix(a.Protocol, "kafka") })
}

// isLoopback reports whether an address is a literal loopback address with a port.
func isLoopback(address string) bool {
	at, err := netip.ParseAddrPort(address)
	return err == nil && at.Addr().IsLoopback()
}

// listed returns "1, 2 and 3" for one or more nodes.
func listed(ids []record.NodeID) string {
	if len(ids) == 1 {
		return fmt.Sprint(ids[0])
	}
	var texts []string
	for _, id := range ids[:len(ids)-1] {
		texts = append(texts, fmt.Sprint(id))
	}
	return fmt.Sprintf("%s and %d", strings.Join(texts, ", "), ids[len(ids)-1])
}

// finding is the description of a problem, which is logged once the problem has lasted for
// adviceAfter.
type finding struct {
	text   string
	since  time.Time
	logged bool
}

// due records the current text ("" for none) and reports whether it should be logged now.
func (f *finding) due(text string, now time.Time) bool {
	if text != f.text {
		*f = finding{text: text, since: now}
	}
	if text == "" || f.logged || now.Sub(f.since) < adviceAfter {
		return false
	}
	f.logged = true
	return true
}

// logFindings logs the problems that only an operator can correct, whenever they change.
func (m *Manager) logFindings(s *Status) {
	now := m.env.Now()
	if m.warning.due(s.Warning(), now) {
		m.o.Logger.Warn(m.warning.text)
	}
	if m.advice.due(s.divergenceAdvice(), now) {
		m.o.Logger.Error("replicas have diverged", "advice", m.advice.text)
	}
	if m.split.due(s.splitAdvice(), now) {
		m.o.Logger.Error(m.split.text)
	}
}
