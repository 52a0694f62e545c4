package metadata

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/state/txn"
)

// CatalogRevision passes done the revision of this node's catalog, on the group's loop.
func (h Hooks) CatalogRevision(done func(topic.Revision)) {
	h.Post(func() { done(h.meta.machine.catalog.Revision()) })
}

// RecoveryEntry passes done the body of the entry with which a group continues after a recovery (ADR 56),
// on the metadata group's loop. For a data shard this node must have applied cmd. For the metadata
// group the entry holds cmd itself.
func (h Hooks) RecoveryEntry(cmd *member.Recover, done func(body []byte)) {
	m := h.meta.machine
	m.Post(func() {
		body := []byte{shard.BodyVersion}
		add := func(kind shard.Kind, appendTo func([]byte) []byte) {
			start := len(body)
			body = appendTo(shard.BeginCommand(body, kind))
			shard.EndCommand(body, start)
		}
		if cmd.Shard != record.MetadataShard {
			count := m.members.Snapshot().Recovery(cmd.Shard).Count
			add(shard.KindTopic, m.catalog.Recover(cmd.Shard, count).AppendTo)
			add(shard.KindTxn, (&txn.Recovered{Shard: cmd.Shard, Count: count, Own: true}).AppendTo)
			done(body)
			return
		}
		add(shard.KindMember, cmd.AppendTo)
		for range restoredProducerIDs / topic.MaxProducerIDBlock { // the lost entries may have given some away
			add(shard.KindCatalog, (&topic.AllocateProducerIDs{Count: topic.MaxProducerIDBlock}).AppendTo)
		}
		done(body)
	})
}
