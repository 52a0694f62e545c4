package metadata

import (
	"cmp"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/clientid"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// This file decides whether a deletion goes to the trash, and has the requests about the trash (ADR 77).

// TrashOptions configures the trash. The zero value is the default.
type TrashOptions struct {
	// Retention is how long the objects that this node deletes are kept. If it is nil, that is
	// DefaultTrashRetention, or 0 in a cluster that had topics before it had a trash.
	Retention *time.Duration
	// AnyAge also keeps the objects that clients delete soon after their creation. It is for tests.
	AnyAge bool
	// Frozen keeps this node from erasing anything by itself, while it replays a backup.
	Frozen bool
}

// Disposal says what a deletion does with the data.
type Disposal uint8

// The disposals.
const (
	// TrashIfOld is for applications, which create and delete short-lived objects all the time.
	TrashIfOld Disposal = iota
	// TrashAlways is for people.
	TrashAlways
	// Permanent bypasses the trash.
	Permanent
)

// DisposalOf returns the disposal for a Kafka client id.
func DisposalOf(clientID string) Disposal {
	switch clientID {
	case clientid.CommandLine:
		return TrashAlways
	case clientid.CommandLinePermanent:
		return Permanent
	}
	return TrashIfOld
}

// Deleter is a client with the options of its deletions. Any other client has the zero options, except that
// shard.NoClient is the broker itself, which may delete copies and deletes permanently.
type Deleter struct {
	// Client may be shard.NoClient.
	Client   shard.Client
	Disposal Disposal
	// ManagesMirrors allows deleting a mirror topic that has not opened, which may be all that is left of its source.
	ManagesMirrors bool
}

// Gone implements shard.Client.
func (d Deleter) Gone() bool { return d.Client != shard.NoClient && d.Client.Gone() }

func deleterOf(client shard.Client) Deleter {
	if d, ok := client.(Deleter); ok {
		return d
	}
	if client == shard.NoClient {
		return Deleter{Disposal: Permanent, ManagesMirrors: true}
	}
	return Deleter{Client: client}
}

// TrashRetention returns how long the objects that this node deletes are kept, 0 if there is no trash.
func (x *Metadata) TrashRetention() time.Duration {
	switch chosen := x.opts.Trash.Retention; {
	case chosen != nil:
		return min(*chosen, topic.MaxTrashMs*time.Millisecond)
	case x.trashByDefault.Load():
		return DefaultTrashRetention
	}
	return 0
}

// WhyPermanent returns why even TrashAlways deletes an object permanently, or "" if it goes to the trash.
func (x *Metadata) WhyPermanent(t *shard.Topic) string {
	return x.whyPermanent(t.Definition, t.Settings)
}

// whyPermanent is WhyPermanent for an object's declaration, which may be nil, and its settings.
func (x *Metadata) whyPermanent(q *route.Queue, s *topic.Settings) string {
	if x.TrashRetention() <= 0 {
		return "trash.retention is 0"
	}
	return whyUnkept(q, s)
}

// whyUnkept is whyPermanent for the reasons that lie in the object.
func whyUnkept(q *route.Queue, s *topic.Settings) string {
	switch settings, err := lease.DecodeSettings([]byte(s.Lease)); {
	case s.Mirror.Phase.Closed():
		return "it is a mirror's copy"
	case q != nil && (!q.Durable || q.Exclusive):
		return "it is not durable"
	case q != nil && q.AutoDelete, err == nil && settings.Expires > 0:
		return "it is deleted automatically when it is not used"
	}
	return ""
}

// deletion returns the command with which a client deletes a topic, or why it must not.
func (x *Metadata) deletion(client shard.Client, t *topic.Topic) (topic.CatalogCommand, error) {
	d := deleterOf(client)
	if t.Mirror.Phase.Closed() && !d.ManagesMirrors {
		return nil, fmt.Errorf("only an administrator may delete a copy: %w", &CopyError{
			What:   "'" + t.Name + "'",
			Mirror: x.mirrorName(t.Mirror),
		})
	}
	young := !x.opts.Trash.AnyAge && x.node.Clock.Now().Sub(time.UnixMilli(int64(t.Created))) < minTrashAge
	if d.Disposal == Permanent || d.Disposal == TrashIfOld && young || x.whyPermanent(DefinitionOf(t), t.Settings) != "" {
		return &topic.DeleteTopic{UUID: t.UUID}, nil
	}
	return &topic.TrashTopic{UUID: t.UUID, KeepMs: x.TrashRetention().Milliseconds()}, nil
}

// Trash returns the objects in the trash, of all tenants, the earliest deletion first.
func (x *Metadata) Trash() []*shard.Topic { return x.node.Topics.Trash() }

// InTrash returns the object of this number if it is in the trash, and otherwise nil.
func (x *Metadata) InTrash(id record.TopicID) *shard.Topic { return x.node.Topics.InTrash(id) }

// Erased returns how many objects this node has seen erased for a reason, since it started.
func (x *Metadata) Erased(reason topic.EraseReason) int64 { return x.erased[reason].Load() }

// Erase deletes the data of an object in the trash, and answers when its shards have dropped it. Error:
// ErrUnknownTopic if it has left the trash since the view was taken.
func (x *Metadata) Erase(client shard.Client, t *shard.Topic, done func(error)) {
	r := x.newRequest(client, 1, false, func(results []TopicResult) { done(results[0].Err) })
	r.deletes = true
	r.change(0, func(*topic.Catalog) (topic.CatalogCommand, error) {
		return &topic.EraseTopic{TrashEntry: t.TrashEntry(), Reason: topic.EraseRequested}, nil
	})
}

// RestoreSpec says how an object leaves the trash.
type RestoreSpec struct {
	// Name, unless it is "", is a new name. The object then gets no bindings.
	Name string
	// Replace moves an object that has the name to the trash, in the same step.
	Replace bool
	// DryRun changes nothing.
	DryRun bool
}

// Restored is the outcome of Restore.
type Restored struct {
	route.Rebinding
	// Replaced is the number of the object that went to the trash, or 0.
	Replaced record.TopicID
}

// Restore takes an object out of the trash, and answers when it can be used. done runs on any goroutine.
// Errors: those of topic.RestoreTopic, a *QueueLimitError, ErrUnavailable.
func (x *Metadata) Restore(client shard.Client, t *shard.Topic, spec RestoreSpec, done func(Restored, error)) {
	m, cmd := x.machine, &topic.RestoreTopic{TrashEntry: t.TrashEntry(), Name: spec.Name}
	propose := func(_ *topic.Topic, err error) {
		var planned Restored
		if err == nil {
			planned, err = m.planRestore(cmd, spec.Replace)
		}
		if err != nil || spec.DryRun {
			done(planned, err)
			return
		}
		m.Proposer().Propose(client, shard.KindCatalog, cmd.AppendTo(nil), func(result any, err error) {
			if err != nil {
				done(Restored{}, err)
				return
			}
			r := result.(restoreResult)
			m.whenSettled(r.topic, func(_ *topic.Topic, err error) { m.awaitReplicas(func() { done(r.Restored, err) }) })
		})
	}
	m.changeBarrier(client, func(err error) {
		// The shards must apply the deletion first. If they skipped it, its consumers would not be cancelled.
		if trashed := m.catalog.InTrash(t.UUID); err == nil && trashed != nil && m.checkShardsOf(trashed) == nil {
			m.whenSettled(trashed, func(t *topic.Topic, err error) { m.Post(func() { propose(t, err) }) })
			return
		}
		propose(nil, err)
	})
}

// planRestore completes a command, and predicts its outcome.
func (m *machine) planRestore(cmd *topic.RestoreTopic, replace bool) (r Restored, _ error) {
	t := m.catalog.InTrash(cmd.UUID)
	if t == nil {
		return r, m.catalog.Check(cmd)
	}
	name := cmp.Or(cmd.Name, t.Name)
	if other := m.catalog.Lookup(t.Tenant, name); other != nil && replace {
		if why := whyUnkept(DefinitionOf(other), other.Settings); why != "" {
			return r, fmt.Errorf("%w: %q cannot go to the trash, because %s; delete it first", topic.ErrTopicExists, name, why)
		}
		cmd.Replace = topic.TrashTopic{UUID: other.UUID, KeepMs: cmp.Or(m.meta.TrashRetention().Milliseconds(), int64(t.Trash.Until-t.Trash.At))}
		r.Replaced = other.ID
	}
	if err := cmp.Or(m.catalog.Check(cmd), m.checkTenant(cmd), m.checkShardsOf(t)); err != nil {
		return Restored{}, err
	}
	r.Rebinding = m.rebind(t, name, true)
	return r, nil
}
