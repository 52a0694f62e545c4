package sim

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/record"
	memberstate "github.com/polylog-mq/polylog/internal/state/member"
)

// Gateways are kept apart from world.nodes, because most checks read each node's own replicas. The
// clients that only send commands or use queues choose among both; see servingNode.

// members returns the nodes with data, and then the gateways.
func (w *world) members() []*node { return slices.Concat(w.nodes, w.gateways) }

// servingNode is randomNode among all members.
func (w *world) servingNode() *node {
	for all := w.members(); ; {
		if n := all[w.clients.IntN(len(all))]; n.listened {
			return n
		}
	}
}

// addGateways adds Options.Gateways gateways. The first joins before the clients start,
// and the others during the faults.
func (w *world) addGateways() {
	for i := range w.o.Gateways {
		if i == 0 {
			w.addGateway(0)
			w.await(w.changeUnfinished)
			continue
		}
		w.after(upTo(w.faults, w.o.Safety/2), func() {
			w.when(func() bool { return w.healed || w.changing == "" }, func() {
				if !w.healed {
					w.addGateway(0)
				}
			})
		})
	}
}

// addGateway lets a new gateway join. replaces may be 0.
func (w *world) addGateway(replaces record.NodeID) {
	n := w.add(replaces)
	n.gateway, n.installed = true, memberstate.HighestLevel
	w.change("adding a gateway", func() { w.cover.Gateways++ })
}

// loseGateway destroys a gateway. The operator either replaces it, or retires it and adds another.
func (w *world) loseGateway(old *node, replace bool) bool {
	if w.changing != "" {
		return false
	}
	w.forget(old, "it is lost")
	if replace {
		w.addGateway(old.id)
		return true
	}
	w.change(fmt.Sprintf("retiring gateway %d", old.id), func() {
		w.startRetired(old)
		w.addGateway(0)
	})
	w.requestRetirement(old.id, func() {})
	return true
}

// remoteBehind says what a node of a healed cluster has yet to learn about the shards of which it has
// no replica, "" if nothing. Every group has a leader.
func (w *world) remoteBehind() string {
	leaders := make([]*node, w.groupCount())
	for g := range w.groupCount() {
		leaders[g] = w.leader(g)
	}
	for _, n := range w.members() {
		if !n.gateway && !w.o.scales() {
			continue
		}
		if n.down || !n.listened {
			return fmt.Sprintf("node %d does not serve", n.id)
		}
		for t := range leaders[record.MetadataShard].broker.Metadata.Topics() {
			for i, p := range t.Partitions {
				if what := n.differsFrom(leaders[p.Shard()], t.Name, int32(i)); what != "" {
					return fmt.Sprintf("node %d has %s for %s/%d", n.id, what, t.Name, i)
				}
			}
		}
		status := n.members.Status()
		for g := range w.groupCount() {
			if !slices.ContainsFunc(status.Shards, func(s membership.ShardStatus) bool { return s.ID == g && s.Leader == leaders[g].id }) {
				return fmt.Sprintf("the status of node %d lacks the leader of group %d", n.id, g)
			}
		}
	}
	return ""
}

// differsFrom names what a node and a leader say differently about a partition, "" if nothing.
func (n *node) differsFrom(leader *node, topic string, part int32) string {
	own, led := partitionAt(n.broker, topic, part), partitionAt(leader.broker, topic, part)
	switch {
	case own == nil || led == nil || own.Undefined():
		return "no definition"
	case own.Leader() != leader.id || own.Epoch() != led.Epoch() || !slices.Equal(own.Replicas(), led.Replicas()):
		return fmt.Sprintf("leader %d, epoch %d and replicas %v", own.Leader(), own.Epoch(), own.Replicas())
	}
	if q := leader.broker.QueueOf(led); q.Settings() != nil && n.broker.QueueOf(own).Stats() != q.Stats() {
		return fmt.Sprintf("the counts %+v, not %+v", n.broker.QueueOf(own).Stats(), q.Stats())
	}
	return ""
}
