package metadata

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// DynamicSettings returns the settings of brokers and groups that were changed at run
// time. It takes no lock.
func (x *Metadata) DynamicSettings() *dynamic.Snapshot { return atomicptr.Load(&x.settings) }

// GroupConfig returns the effective settings of a group, which need not exist. It takes
// no lock.
func (x *Metadata) GroupConfig(id string) dynamic.GroupConfig {
	return atomicptr.Load(&x.settings).Group(id)
}

// AlterSettings durably changes settings of the brokers or of a group. It answers when all
// reachable nodes and the affected topics have applied them. With validateOnly nothing changes.
// Errors: ErrInvalidConfig, ErrNotLeader, ErrBusy.
func (x *Metadata) AlterSettings(client shard.Client, cmd *dynamic.Alter, validateOnly bool, done func(error)) {
	m := x.machine
	propose := func(err error) {
		if err != nil || validateOnly {
			done(err)
			return
		}
		m.Proposer().Propose(client, shard.KindSetting, cmd.AppendTo(nil), func(result any, err error) {
			if err != nil {
				done(err)
				return
			}
			changed, _ := result.([]*topic.Topic)
			m.whenAllSettled(changed, func(err error) { m.awaitReplicas(func() { done(err) }) })
		})
	}
	m.changeBarrier(client, func(err error) {
		if err == nil {
			err = x.CopyRefusal(client, cmd)
		}
		if err != nil {
			done(err)
			return
		}
		m.checkWithShards(func() error { return m.checkSettings(cmd) }, propose)
	})
}

// checkSettings validates a change against the settings' definitions and the topics that
// would inherit it.
func (m *machine) checkSettings(cmd *dynamic.Alter) error {
	next, err := m.settings.Snapshot().Altered(cmd)
	if err != nil {
		return err
	}
	return m.catalog.CheckDefaults(next.Defaults(topic.ConfigDefs()))
}

// applySettings applies a change of settings and its effects on topics.
func (m *machine) applySettings(_ record.LogTime, payload []byte) error {
	cmd, err := dynamic.Decode(payload)
	if err != nil {
		return err
	}
	err = m.checkSettings(cmd)
	if err == nil {
		err = m.settings.Apply(cmd)
	}
	changed := m.catalog.SetDefaults(m.settings.Snapshot().Defaults(topic.ConfigDefs()))
	if local := m.locals.Command(); local != nil {
		local.Result, local.Err = changed, err
	}
	return nil
}
