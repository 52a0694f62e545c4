package metadata

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/tier"
)

// TierSetting returns this node's snapshot of the cluster's object storage. It takes no lock.
func (x *Metadata) TierSetting() *tier.Setting { return atomicptr.Load(&x.tierSetting) }

// HasObjectStorage reports whether the cluster has a bucket, as far as this node knows.
func (x *Metadata) HasObjectStorage() bool {
	s := x.TierSetting()
	return s != nil && s.URL != ""
}

// WatchTierSetting sets the only function that is called after a change of TierSetting. The
// function runs on the metadata group's loop and must not block.
func (x *Metadata) WatchTierSetting(changed func()) { atomicptr.Store(&x.tierWatcher, &changed) }

// ChangeTierSetting proposes a command, and calls done once this node has applied it. done must
// not block. Errors: tier.ErrStale, and those of shard.Proposer.
func (x *Metadata) ChangeTierSetting(cmd tier.LocationCommand, done func(error)) {
	body := cmd.AppendTo(nil)
	if _, err := tier.DecodeLocationCommand(body); err != nil { // logging it would stop every node
		done(err)
		return
	}
	x.machine.Proposer().Propose(shard.NoClient, shard.KindTierLocation, body, func(_ any, err error) { done(err) })
}

func (m *machine) applyTierLocation(now record.LogTime, payload []byte) error {
	cmd, err := tier.DecodeLocationCommand(payload)
	if err != nil {
		return err
	}
	var nodes []record.NodeID
	for _, n := range m.members.Snapshot().DataNodes() { // a gateway has no index to confirm a place with
		nodes = append(nodes, n.ID)
	}
	err = m.tierLocation.Apply(now, cmd, nodes)
	if local := m.locals.Command(); local != nil {
		local.Err = err
	}
	m.allowTieredTopics() // now, because a later command of this entry may depend on it
	return nil
}

func (m *machine) allowTieredTopics() { m.catalog.AllowTiered(m.tierLocation.Setting().URL != "") }

// publishTierSetting makes the setting readable from any goroutine.
func (m *machine) publishTierSetting() {
	s := m.tierLocation.Setting()
	if atomicptr.Load(&m.meta.tierSetting) == s {
		return
	}
	atomicptr.Store(&m.meta.tierSetting, s)
	if changed := atomicptr.Load(&m.meta.tierWatcher); changed != nil {
		(*changed)()
	}
}
