package declare

import (
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Queue is a client's declaration of a queue.
type Queue struct {
	Name                           string // empty: the server chooses one
	Durable, Exclusive, AutoDelete bool
	Arguments                      field.Table
}

// CheckQueueName refuses to create a queue whose name has the reserved prefix. A queue that the
// server has named may be declared again.
func CheckQueueName(b *broker.Broker, tenant, name string) error {
	if strings.HasPrefix(name, reservedPrefix) && len(b.QueuesOf(tenant, name)) == 0 {
		return refusal.New(refusal.AccessRefused, "queue name '%s' contains reserved prefix 'amq.*'", name)
	}
	return nil
}

// QueueSpecOf converts a declaration of the queue name, and adds the vhost's default queue type to
// m.Arguments. It checks no permissions, and leaves QueueSpec.Exclusive to the caller.
func QueueSpecOf(b *broker.Broker, tenant, name string, m *Queue) (*broker.QueueSpec, error) {
	m.Arguments = field.Table(b.Metadata.QueueArguments(tenant, &queues.QueueDefinition{
		Durable: m.Durable, Exclusive: m.Exclusive, AutoDelete: m.AutoDelete, Arguments: route.Table(m.Arguments),
	}))
	where := fmt.Sprintf("queue '%s' in vhost '%s'", name, tenant)
	settings, invalid := queueSettings(m, where)
	kind := QueueType(m.Arguments)
	switch dlx, _ := m.Arguments.Get("x-dead-letter-exchange"); {
	case m.Name == "" && kind != Classic:
		return nil, refusal.New(refusal.PreconditionFailed, "Cannot declare a server-named queue for type rabbit_%s_queue", kind)
	case kind != Stream && dlx.Tag != 0 && dlx.Tag != field.TagString:
		return nil, refusal.New(refusal.PreconditionFailed, "invalid type '%s' for arg 'x-dead-letter-exchange' in %s",
			field.TypeName(dlx.Tag), where)
	}
	return &broker.QueueSpec{
		Tenant: tenant, Name: name, Durable: m.Durable && !m.Exclusive, AutoDelete: m.AutoDelete,
		Arguments: append(route.Table(nil), m.Arguments...), Settings: *settings, Refusal: invalid,
	}, nil
}

// queueSettings converts a declaration to settings. It returns settings even with a
// validation error, because an existing queue is still compared with the declaration.
func queueSettings(m *Queue, where string) (*queues.QueueSettings, error) {
	settings, err := settingsOf(m.Arguments, where)
	kind := QueueType(m.Arguments)
	switch {
	case err != nil:
		none := queues.DefaultQueueSettings()
		return &none, err
	case kind == Stream && m.AutoDelete:
		return settings, refusal.New(refusal.PreconditionFailed, "invalid property 'auto-delete' for %s", where)
	case kind != Classic && m.Exclusive:
		return settings, refusal.New(refusal.PreconditionFailed, "invalid property 'exclusive-owner' for %s", where)
	case kind != Classic && !m.Durable:
		return settings, refusal.New(refusal.PreconditionFailed, "invalid property 'non-durable' for %s", where)
	}
	return settings, nil
}
