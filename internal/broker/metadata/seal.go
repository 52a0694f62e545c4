package metadata

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// A conditional deletion is proposed by the shard that has sealed the topic (ADR 91). This file prepares that
// command, and lets clients wait for it.

// PlanDeletion passes done the command with which a shard deletes a topic as DeleteQueue would for this client.
// It changes nothing. Errors: those of DeleteQueue; ErrUnknownQueue also if t has been restored since the view was taken.
func (h Hooks) PlanDeletion(client shard.Client, t *shard.Topic, done func(topic.DeleteSealed, error)) {
	m := h.meta.machine
	m.changeBarrier(client, func(err error) {
		planned := topic.DeleteSealed{UUID: t.UUID, Count: t.Settings.TrashCount}
		var cmd topic.CatalogCommand
		switch {
		case err != nil:
		case m.deletedSince(t):
			err = &route.NotFoundError{What: "queue", Name: t.Name, Tenant: shard.TenantKey(t.Tenant)}
		default:
			cmd, err = m.meta.deletion(client, m.catalog.ByUUID(t.UUID))
		}
		if trash, ok := cmd.(*topic.TrashTopic); ok {
			planned.KeepMs = trash.KeepMs
		}
		done(planned, err)
	})
}

// deletedSince reports whether a topic has been deleted since a view of it was taken. It may be back from the trash.
func (m *machine) deletedSince(t *shard.Topic) bool {
	now := m.catalog.ByUUID(t.UUID)
	return now == nil || now.TrashCount != t.Settings.TrashCount
}

// deletionWaiter is a call of AwaitDeletion.
type deletionWaiter struct {
	topic   *shard.Topic
	timeout clock.Timer
	done    func(error)
}

// AwaitDeletion calls done, on the group's loop, once this node has applied the deletion of a sealed topic. After
// changeTimeout it fails with ErrUnavailable; the deletion still follows.
func (h Hooks) AwaitDeletion(t *shard.Topic, done func(error)) {
	m := h.meta.machine
	m.Post(func() {
		if m.deletedSince(t) {
			done(nil)
			return
		}
		w := &deletionWaiter{topic: t, done: done}
		m.deletionWaiters = append(m.deletionWaiters, w)
		w.timeout = h.meta.node.Clock.AfterFunc(changeTimeout, func() {
			m.Post(func() {
				if i := slices.Index(m.deletionWaiters, w); i >= 0 {
					m.deletionWaiters = slices.Delete(m.deletionWaiters, i, i+1)
					done(shard.UnavailableError(true))
				}
			})
		})
	})
}

// AwaitDeletionEverywhere is AwaitDeletion for the client that has asked for the deletion. Like DeleteQueue, it also
// waits for the topic's shard and for the other nodes.
func (h Hooks) AwaitDeletionEverywhere(t *shard.Topic, done func(error)) {
	m := h.meta.machine
	h.AwaitDeletion(t, func(err error) {
		answer := func(_ *topic.Topic, err error) { m.awaitReplicas(func() { done(err) }) }
		switch tombstone := m.catalog.ByID(t.ID); {
		case err != nil:
			done(err)
		case tombstone == nil:
			answer(nil, nil)
		default:
			m.whenSettled(tombstone, answer)
		}
	})
}

// releaseDeletionWaiters is called after the catalog has changed.
func (m *machine) releaseDeletionWaiters() {
	m.deletionWaiters = slices.DeleteFunc(m.deletionWaiters, func(w *deletionWaiter) bool {
		if !m.deletedSince(w.topic) {
			return false
		}
		w.timeout.Stop()
		m.Post(func() { w.done(nil) }) // after the entry
		return true
	})
}
