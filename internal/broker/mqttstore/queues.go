package mqttstore

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/item"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
)

const (
	// SharedQueuePrefix starts the names of the queues of shared subscriptions.
	SharedQueuePrefix = "mqtt-share-"
	queuePrefix       = "mqtt-subscription-"
)

// QueueName returns the name of the queue for a session's subscriptions of QoS 0 or 1.
func QueueName(clientID string, qos byte) string {
	return queuePrefix + clientID + "qos" + strconv.Itoa(int(qos))
}

// ClientOfQueue is the inverse of QueueName.
func ClientOfQueue(name string) (clientID string, ok bool) {
	rest, ok := strings.CutPrefix(name, queuePrefix)
	if !ok || !strings.HasSuffix(rest, "qos0") && !strings.HasSuffix(rest, "qos1") {
		return "", false
	}
	return rest[:len(rest)-len("qos0")], true
}

// Epoch returns the epoch of the session that a queue belongs to, or 0 unless it is connected to this node.
func (h Hooks) Epoch(t *shard.Topic) uint64 {
	if t == nil {
		return 0
	}
	clientID, ok := ClientOfQueue(t.Name)
	if !ok {
		return 0
	}
	h.store.mu.Lock()
	defer h.store.mu.Unlock()
	if s := h.store.connected[sessionKey(t.Tenant, clientID)]; s != nil {
		return s.epoch
	}
	return 0
}

// queue returns a declared queue, or nil. A topic or stream never belongs to a session, whatever its name.
func (x *Store) queue(tenant, name string) *shard.Topic {
	if t := x.node.Topics.ByName(tenant, name); t != nil && t.Definition != nil && !t.Definition.IsStream() {
		return t
	}
	return nil
}

// sessionQueues holds a session's queues by what happens to them when its connection ends. An owner looks them up
// before it confirms its ownership, so that a late deletion cannot hit a successor's queue of the same name.
type sessionQueues struct{ kept, obsolete []*shard.Topic }

// queuesOf returns a session's queues, without a mirror's read-only copies.
func (x *Store) queuesOf(k item.Key, sessionEnds bool) (q sessionQueues) {
	for qos := range byte(2) {
		switch t := x.queue(k.Tenant, QueueName(k.Name, qos)); {
		case t == nil || t.Mirror.Phase.Closed():
		case sessionEnds || t.Definition.Exclusive:
			q.obsolete = append(q.obsolete, t)
		default:
			q.kept = append(q.kept, t)
		}
	}
	return q
}

func (x *Store) hasQueues(k item.Key) bool { return len(x.queuesOf(k, true).obsolete) > 0 }

// followsQueues reports whether a session lasts until its queues expire, which a restart or a change of leader
// postpones. A client that resumes those queues does not subscribe again, so it needs the session's state too.
func (x *Store) followsQueues(k item.Key, e *entry) bool {
	return e.expiry > 0 && len(e.state) > 0 && len(x.queuesOf(k, false).kept) > 0
}

// hasExpired reports whether a session can no longer be resumed.
func (x *Store) hasExpired(k item.Key, e *entry, now int64) bool {
	return e.expired(now) && !x.followsQueues(k, e)
}

func (x *Store) deleteQueues(client shard.Client, all []*shard.Topic, done func(error)) {
	inBatches(all, func(t *shard.Topic, done func(error)) {
		x.meta.DeleteQueue(metadata.Deleter{Client: client, Disposal: metadata.Permanent}, t, unlessDeleted(done))
	}, done)
}

// setExpiries gives queues their session's expiry. With 0 they keep theirs, until they are deleted with the session.
func (x *Store) setExpiries(client shard.Client, all []*shard.Topic, d time.Duration, done func(error)) {
	if d == 0 {
		all = nil
	}
	inBatches(all, func(t *shard.Topic, done func(error)) {
		x.SetQueueExpiry(client, t.Tenant, t.Name, d, unlessDeleted(done))
	}, done)
}

func unlessDeleted(done func(error)) func(error) {
	return func(err error) {
		if errors.Is(err, route.ErrUnknownQueue) {
			err = nil
		}
		done(err)
	}
}

// SetQueueExpiry sets the time after which an unused queue is deleted, 0 for never. It costs nothing if the queue
// has that expiry. The arguments that a declaration is compared with stay. Errors: those of Metadata.AlterQueue.
func (x *Store) SetQueueExpiry(client shard.Client, tenant, queue string, d time.Duration, done func(error)) {
	x.setQueueField(client, tenant, queue, func(s *lease.Settings) *int64 { return &s.Expires }, min(d.Milliseconds(), lease.MaxTime), done)
}

// LiftQueueLimit removes a queue's own length limit, like SetQueueExpiry.
func (x *Store) LiftQueueLimit(client shard.Client, tenant, queue string, done func(error)) {
	x.setQueueField(client, tenant, queue, func(s *lease.Settings) *int64 { return &s.MaxLength }, -1, done)
}

// settingField chooses a number among a queue's settings.
type settingField func(*lease.Settings) *int64

func (x *Store) setQueueField(client shard.Client, tenant, queue string, field settingField, value int64, done func(error)) {
	t := x.queue(tenant, queue)
	if t == nil {
		done(&route.NotFoundError{What: "queue", Name: queue, Tenant: shard.TenantKey(tenant)})
		return
	}
	declared, err := shard.DeclaredSettings(t.Definition)
	if err != nil || *field(declared) == value {
		done(err)
		return
	}
	x.meta.AlterQueue(client, t, &metadata.QueueChange{
		Was:                t.ProtocolAttributes,
		ProtocolAttributes: t.ProtocolAttributes,
		Adjust:             func(s *lease.Settings) { *field(s) = value },
	}, done)
}
