package metadata

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// sendAll sends each shard its pending definitions, one at a time. A definition stays
// pending in the catalog until confirmed, and is resent after any failure; Define is
// idempotent.
func (m *machine) sendAll() {
	if !m.Leads() {
		return
	}
	for _, id := range m.catalog.Shards() {
		m.send(id)
	}
}

// send sends the next definition to a shard, unless one is under way.
func (m *machine) send(id record.ShardID) {
	if !m.Leads() || m.sending[id] {
		return
	}
	def, ok := m.catalog.Pending(id)
	if !ok {
		return
	}
	m.sending[id] = true
	leadership := m.leadership
	m.meta.node.Proposer(id).ProposeOwn(shard.KindTopic, def.AppendTo(nil), func(result any, err error) {
		m.Post(func() {
			if m.leadership != leadership {
				return
			}
			r, ok := result.(shard.TopicResult)
			if !ok { // not applied, or outcome unknown
				m.resendLater(id, err)
				return
			}
			m.shardApplied(id, r.Revision)
		})
	})
}

// shardApplied records the revision that a shard reports having applied, replacing the revision
// that the catalog had assumed. Topics whose last change has reached all their shards become
// visible, and their waiters are answered. The revision is logged with the next entry (Encode),
// or in an entry of its own after confirmDelay.
func (m *machine) shardApplied(id record.ShardID, r topic.Revision) {
	for _, t := range m.catalog.Heard(id, r) {
		m.publishLive(t)
		if !m.logsBeforeAnswering() {
			m.notifySettled(t)
		}
	}
	delete(m.sending, id)
	m.send(id)
}

// logsBeforeAnswering reports whether a change is answered only once the shards' revisions are
// logged. Other voters and gateways show a topic only from then on.
func (m *machine) logsBeforeAnswering() bool {
	return m.Group().Shared() || len(m.members.Snapshot().Gateways()) > 0
}

// notifySettled answers the callers waiting for a topic's last change to reach its shards.
func (m *machine) notifySettled(t *topic.Topic) {
	waiting := m.waiting[t.ID]
	delete(m.waiting, t.ID)
	for _, settled := range waiting {
		settled(t, nil)
	}
}

// publishLive publishes a topic's current state, unless it is deleted.
func (m *machine) publishLive(t *topic.Topic) {
	if !t.Deleted {
		m.meta.publishTopic(t)
	}
}

// resendLater retries sending a definition to a shard after a delay.
func (m *machine) resendLater(id record.ShardID, err error) {
	if errors.Is(err, replica.ErrStopped) || errors.Is(err, shard.ErrStorage) {
		return
	}
	m.meta.node.Log.Debug("a definition will be sent again", "shard", id, "reason", err)
	leadership := m.leadership
	m.meta.node.Clock.AfterFunc(shard.ResendDelay, func() {
		m.Post(func() {
			if m.leadership == leadership {
				delete(m.sending, id)
				m.send(id)
			}
		})
	})
}
