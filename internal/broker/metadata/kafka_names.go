package metadata

import (
	"errors"
	"fmt"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// topic.Spelling can map two different objects to the same Kafka name. From feature level 2 on,
// the catalog gives the later object an alias when it applies the creation. Below that level,
// the proposing node must detect the collision itself, so that it can raise the feature level
// before it proposes the creation.

// claims holds the Kafka names of this node's creations in flight, which the catalog does
// not know yet. It is safe for concurrent use.
type claims struct{ owners sync.Map } // Kafka name to the object's own name

// claim reserves a Kafka name, and reports whether no other object has claimed it.
func (c *claims) claim(kafkaName, owner string) bool {
	first, _ := c.owners.LoadOrStore(kafkaName, owner)
	return first == owner
}

func (c *claims) release(kafkaName, owner string) { c.owners.CompareAndDelete(kafkaName, owner) }

// nameAndPropose proposes the creation of a declared queue or stream, with an alias if its
// Kafka name is taken. While the cluster's upgrade is unfinished no alias is possible, so the
// queue is created without one, or is refused if d.needsKafkaName is set. It runs on the
// metadata group's loop.
func (m *machine) nameAndPropose(d *declaration, cmd *topic.CreateTopic) {
	node, name := m.meta.node, cmd.KafkaName()
	switch {
	case name == "", d.queue.Exclusive: // Kafka clients do not see it
	case node.FeatureLevel() >= member.Level2:
		cmd.Distinct = true
	case !m.catalog.KafkaNameTaken(name) && m.meta.claims.claim(name, cmd.Name):
		done := d.done
		d.done = func(t *shard.Topic, created bool, err error) {
			m.meta.claims.release(name, cmd.Name)
			done(t, created, err)
		}
	default:
		node.RequireLevel(member.Level2, func(err error) {
			if err != nil && (d.needsKafkaName || !errors.Is(err, shard.ErrUpgradeUnfinished)) {
				m.finishDeclaration(d, false, nil, fmt.Errorf("the Kafka name of %q is taken: %w", d.name, err))
				return
			}
			cmd.Distinct = err == nil
			m.Post(func() { m.proposeQueue(d, cmd) })
		})
		return
	}
	m.proposeQueue(d, cmd)
}

// PrepareKafkaName calls done(nil) once an object of this name can be created with a unique
// Kafka name. That needs feature level 2 if another object already has the usual Kafka name.
// Errors, and the way done is called, are as for shard.Node.RequireLevel.
func (x *Metadata) PrepareKafkaName(tenant, name string, done func(error)) {
	if shard.TenantKey(tenant) != "" || x.TopicOf("", name) != nil || x.Topic(topic.Spelling(name)) == nil {
		done(nil)
		return
	}
	x.node.RequireLevel(member.Level2, done)
}
