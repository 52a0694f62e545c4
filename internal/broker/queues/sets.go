package queues

import (
	"bytes"
	"cmp"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Queue policies also apply to topics that are consumed as queues: each partition's lease set
// has the default settings merged with the policies. A shard's leader brings those settings up
// to date when it becomes leader, when a lease set is created, and when policies change.

// refuseUnknown refuses a request for a queue that this leader does not have. A leader that was
// deposed without knowing it would not have the queues declared under its successor, so the
// answer is ErrUnknownQueue only after a majority has confirmed the leadership.
func (q *shardQueues) refuseUnknown(refuse func(error)) {
	q.confirmLeader(func(err error) { refuse(cmp.Or(err, route.ErrUnknownQueue)) })
}

// openSet creates a partition's lease set.
func (q *shardQueues) openSet(x *Queue, refuse func(error), then func()) {
	q.all.definitions.SettingsFor(x.part, func(settings *QueueSettings) {
		q.shard.Post(func() {
			if settings == nil {
				refuse(route.ErrUnknownQueue)
				return
			}
			q.proposeOpen(x, settings, func(err error) {
				if err != nil {
					refuse(err)
					return
				}
				then()
			})
		})
	})
}

func (q *shardQueues) proposeOpen(x *Queue, s *QueueSettings, done func(error)) {
	c := &lease.Open{Partition: x.part.ID(), Settings: s}
	q.shard.Propose(shard.KindLease, c.AppendTo(nil), func(_ any, err error) { done(err) })
}

// reconcile brings a partition's lease set in line with the policies, after this node has
// become the leader.
func (q *shardQueues) reconcile(x *Queue) {
	q.all.definitions.SettingsFor(x.part, func(settings *QueueSettings) {
		if settings != nil {
			q.shard.Post(func() { q.changeSettings(x, settings) })
		}
	})
}

// changeSettings updates the lease set of a locally led topic partition if its settings
// differ. After a failure the next leader retries.
func (q *shardQueues) changeSettings(x *Queue, settings *QueueSettings) {
	if x.dispatcher == nil || x.Deleted() || x.declared() {
		return
	}
	if !bytes.Equal(settings.AppendTo(nil), x.set.Settings().AppendTo(nil)) {
		q.proposeOpen(x, settings, func(error) {})
	}
}
