package sqs

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Definition describes a queue in a definitions file. It is validated as in CreateQueue, but no
// permissions are checked: the caller must be allowed to import definitions.
type Definition struct {
	Tenant, Name string
	// Attributes holds the explicitly set attributes, by Amazon's names.
	Attributes, Tags map[string]string
	// Draft, if not nil, takes the changes instead of the broker.
	Draft *Draft
}

// DefinitionOf returns the attributes and tags that SQS has set on a queue or topic, or nil if
// there are none. The second result is true if SQS created the queue, so that the definition is
// enough to recreate it.
func DefinitionOf(q *queues.Queue) (d *Definition, whole bool) {
	t := q.Topic()
	c, err := DecodeConfig(t.ProtocolAttributes)
	if err != nil || c.Created == 0 {
		return nil, false
	}
	own := q.OwnSettings()
	whole = t.Definition != nil && len(t.Definition.Arguments) == 0 && (own.Grouped || own.Fair)
	return &Definition{Tenant: t.Tenant, Name: t.Name, Attributes: c.Attributes, Tags: c.Tags}, whole
}

// unrestricted allows everything.
type unrestricted struct{}

func (unrestricted) Authorize(access.Principal, access.Action, access.Resource) error { return nil }

// request returns a request about the queue, which need not exist.
func (d *Definition) request(client shard.Client, b *broker.Broker) *request {
	s := &service{Options: Options{Access: unrestricted{}, Clock: clock.System()}, engine: Over(b)}
	if d.Draft != nil {
		s.engine = d.Draft
	}
	tenant := aws.TenantOf(aws.AccountOf(d.Tenant))
	return &request{Call: &aws.Call{Client: client}, service: s, tenant: tenant, queue: s.engine.Queue(tenant, d.Name)}
}

// input returns the definition as a request, without its redrive policy.
func (d *Definition) input() *createQueueInput {
	in := &createQueueInput{QueueName: d.Name}
	for _, name := range slices.Sorted(maps.Keys(d.Attributes)) {
		if name != redrivePolicy {
			in.Attributes = append(in.Attributes, queueAttribute{name, d.Attributes[name]})
		}
	}
	if _, said := d.Attributes[fifoQueue]; !said && strings.HasSuffix(d.Name, ".fifo") {
		in.Attributes = append(in.Attributes, queueAttribute{fifoQueue, "true"})
	}
	for key, value := range d.Tags {
		in.Tags = append(in.Tags, tag{key, value})
	}
	return in
}

// Create creates the queue, without its redrive policy: see SetRedrivePolicy. A name that
// ends in .fifo is that of a FIFO queue. A queue that exists stays as it is, and the error
// wraps broker.ErrNotEquivalent if it has other attributes or tags.
func (d *Definition) Create(client shard.Client, b *broker.Broker) error {
	r, in := d.request(client, b), d.input()
	if r.queue == nil {
		_, err := r.createQueue(in)
		return err
	}
	if r.queue.IsTopic() {
		if set, _ := DefinitionOf(b.Queue(d.Tenant, d.Name)); set == nil {
			return nameOfLog(d.Name)
		}
	}
	if fifo, _ := named(in.Attributes, fifoQueue); canonical(fifoQueue, fifo) == "true" && !r.queue.Config().FIFO() {
		return fmt.Errorf("%w: it is a standard queue; for a FIFO queue, delete it and import again", broker.ErrNotEquivalent)
	}
	if err := r.queue.Config().matches(in.Attributes); err != nil {
		return fmt.Errorf("%w: %w", broker.ErrNotEquivalent, err)
	}
	for key, value := range d.Tags {
		if has, ok := r.queue.Config().Tags[key]; !ok || has != value {
			return fmt.Errorf("%w: the tag %s differs", broker.ErrNotEquivalent, key)
		}
	}
	return nil
}

// Apply sets the attributes and tags, except the redrive policy, on a queue or topic that
// another protocol's definition has just created.
func (d *Definition) Apply(client shard.Client, b *broker.Broker) error {
	r, in := d.request(client, b), d.input()
	if r.queue == nil {
		return errors.New("the definitions also have it as a kind of object that SQS cannot use")
	}
	if _, said := d.Attributes[fifoQueue]; !said {
		in.Attributes = slices.DeleteFunc(in.Attributes, func(a queueAttribute) bool { return a.Name == fifoQueue })
	}
	return r.queue.Change(client, func(c *Config) error {
		if err := c.set(in.Attributes, false); err != nil {
			return err
		}
		return c.tag(d.Name, in.Tags)
	})
}

// MoveRedriveSources rewrites the source ARNs in the RedriveAllowPolicy to the queue's own
// account, as SetRedrivePolicy does with the target, and reports whether it changed them. A
// policy that already has a source in that account was written for that account, and is left
// unchanged.
func (d *Definition) MoveRedriveSources() bool {
	var p redriveAllow
	if json.Unmarshal([]byte(d.Attributes[allowPolicy]), &p) != nil || len(p.Sources) == 0 {
		return false
	}
	for i, source := range p.Sources {
		tenant, name, ok := parseARN(source)
		if !ok || aws.AccountOf(tenant) == aws.AccountOf(d.Tenant) {
			return false
		}
		p.Sources[i] = arn(strings.Split(source, ":")[3], d.Tenant, name)
	}
	text, _ := json.Marshal(p) // cannot fail: only strings
	d.Attributes[allowPolicy] = string(text)
	return true
}

// ErrNoDeadLetterQueue means that a redrive policy was not set because its target does not
// exist. An export has such a policy if the target was deleted.
var ErrNoDeadLetterQueue = errors.New("the dead-letter queue does not exist")

// SetRedrivePolicy sets the queue's redrive policy. If the queue already has a different one,
// it is left unchanged and the error wraps broker.ErrNotEquivalent. This is a separate step
// from Create because the target queue must exist. The target is looked up in the queue's
// tenant, whatever account its ARN names, so that the definitions of one vhost can be imported
// into another.
//
// imported reports whether a queue was created by the same import. The RedriveAllowPolicy of
// such a target is not checked, because it may originally have been set after the redrive
// policy.
func (d *Definition) SetRedrivePolicy(client shard.Client, b *broker.Broker, imported func(name string) bool) error {
	p, err := parseRedrive(d.Attributes[redrivePolicy])
	if p == nil {
		return err
	}
	r := d.request(client, b)
	if r.queue == nil {
		return errNoQueue
	}
	_, target, ok := parseARN(p.Target)
	if ok {
		r.Region = strings.Split(p.Target, ":")[3]
		p.Target = arn(r.Region, r.tenant, target)
	}
	if has := r.queue.Config().Redrive(); has != nil {
		if _, hasTarget, _ := parseARN(has.Target); hasTarget != target || has.MaxReceives != p.MaxReceives {
			return fmt.Errorf("%w: its %s is %s", broker.ErrNotEquivalent, redrivePolicy, has)
		}
		return nil
	}
	policy := []queueAttribute{{redrivePolicy, p.String()}}
	switch to := r.engine.Queue(r.tenant, target); {
	case !ok: // setQueueAttributes will report the invalid ARN
	case to == nil:
		return fmt.Errorf("%w, so the policy is not set; create '%s' and import again", ErrNoDeadLetterQueue, target)
	case imported(target) && to.Config().FIFO() == r.queue.Config().FIFO() && !to.Config().admits(r.tenant, d.Name):
		return r.queue.Change(client, func(c *Config) error { return c.set(policy, false) })
	}
	_, err = r.setQueueAttributes(&setQueueAttributesInput{Attributes: policy})
	return err
}
