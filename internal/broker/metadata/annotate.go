package metadata

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// ErrChanged reports a concurrent modification; nothing was changed.
var ErrChanged = errors.New("changed concurrently by another request")

// QueueChange is an atomic update of a queue, or of a topic used as one.
type QueueChange struct {
	// Was is the expected current value of Topic.ProtocolAttributes.
	Was []byte
	// ProtocolAttributes is the new value.
	ProtocolAttributes []byte
	// Settings, if not nil, replace the queue's declared settings. Policies still apply
	// on top. They may keep or remove a named dead-letter exchange; any other is ErrChanged.
	Settings *lease.Settings
	// Adjust, if not nil, takes the place of Settings, and edits those that the queue has when the change is
	// proposed. So concurrent changes of different fields do not undo each other. The result must be valid.
	Adjust func(*lease.Settings)
}

// AlterQueue changes a queue, and answers when its shard has applied the change.
// ErrUnknownQueue, ErrChanged, ErrInvalidArgument, ErrNotQueue for settings of a topic
// that was not declared as a queue, ErrNotLeader, ErrBusy.
func (x *Metadata) AlterQueue(client shard.Client, t *shard.Topic, c *QueueChange, done func(error)) {
	if err := x.topicRefusal(t.Name, t.Mirror); err != nil {
		done(err)
		return
	}
	if c.Settings != nil {
		if err := c.Settings.Check(); err != nil {
			done(fmt.Errorf("%w: %w", route.ErrInvalidArgument, err))
			return
		}
	}
	if err := x.node.Admit(shard.ProposalOverhead); err != nil {
		done(err)
		return
	}
	answer := func(err error) {
		x.node.Release(shard.ProposalOverhead)
		done(err)
	}
	x.machine.changeBarrier(client, func(err error) {
		if err != nil {
			answer(err)
			return
		}
		x.machine.annotate(client, t, c, func(err error) { x.machine.awaitReplicas(func() { answer(err) }) })
	})
}

// annotate proposes a queue change, and retries after an unrelated change of the topic.
func (m *machine) annotate(client shard.Client, t *shard.Topic, c *QueueChange, done func(error)) {
	cmd, err := m.annotation(t, c)
	if err == nil {
		err = m.avoidUnavailable(cmd)
	}
	if err != nil {
		done(err)
		return
	}
	m.ProposeAdmitted(client, shard.KindCatalog, cmd.AppendTo(nil), func(result any, err error) {
		switch {
		case errors.Is(err, topic.ErrStale):
			m.annotate(client, t, c, done)
		case err != nil:
			done(err)
		default:
			m.whenSettled(result.(topic.Result).Topic, func(_ *topic.Topic, err error) { done(err) })
		}
	})
}

func (m *machine) annotation(view *shard.Topic, c *QueueChange) (*topic.Annotate, error) {
	t := m.catalog.ByUUID(view.UUID)
	switch {
	case t == nil:
		return nil, route.ErrUnknownQueue
	case !bytes.Equal(t.ProtocolAttributes, c.Was):
		return nil, ErrChanged
	}
	cmd := &topic.Annotate{UUID: t.UUID, After: t.Revision, ProtocolAttributes: c.ProtocolAttributes}
	if c.Settings == nil && c.Adjust == nil {
		return cmd, nil
	}
	if t.Lease == nil || t.Attributes == nil {
		return nil, shard.ErrNotQueue
	}
	declared := *DefinitionOf(t)
	settings := c.Settings
	if c.Adjust != nil {
		current, err := shard.DeclaredSettings(&declared)
		if err != nil {
			return nil, err
		}
		settings = new(*current)
		c.Adjust(settings)
	}
	if x := settings.DeadLetterExchange; x != "" && len(declared.Settings) > 0 && x != deadLetterExchange(declared.Settings) {
		return nil, ErrChanged // outdated settings must not restore a route, which may now lead to a denied SNS topic
	}
	shard.SetDeclaredSettings(&declared, settings)
	cmd.Attributes = declared.AppendTo(nil)
	cmd.Lease = m.withPolicies(t.Tenant, t.Name, &declared, settings).AppendTo(nil)
	return cmd, nil
}
