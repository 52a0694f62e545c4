package sqs

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
)

// This file lets the console and the HTTP API manage SQS queues with the checks of SQS's own
// operations. Its functions block, and authorize nothing. A refusal is an *aws.Error.

// Effective returns the attributes that can be set, with their defaults, as GetQueueAttributes
// reports them.
func (d *Definition) Effective() map[string]string {
	c, all := &Config{Attributes: d.Attributes}, map[string]string{}
	for i := range queueAttrs {
		row := &queueAttrs[i]
		if value := c.shown(row.name); row.valid != nil && value != "" && (!row.fifo || c.FIFO()) {
			all[row.name] = value
		}
	}
	return all
}

// DefaultAttribute returns the default of an attribute, or "" if it has none.
func DefaultAttribute(name string) string { return new(Config).Get(name) }

// Declare is CreateQueue, including the redrive policy. A name that ends in .fifo is that of a
// FIFO queue.
func (d *Definition) Declare(client shard.Client, b *broker.Broker) (created bool, err error) {
	r, in := d.request(client, b), d.input()
	if policy := d.Attributes[redrivePolicy]; policy != "" {
		in.Attributes = append(in.Attributes, queueAttribute{redrivePolicy, policy})
	}
	_, err = r.createQueue(in)
	return r.queue == nil, err
}

// SetAttributes is SetQueueAttributes.
func (d *Definition) SetAttributes(client shard.Client, b *broker.Broker) error {
	r, in := d.request(client, b), new(setQueueAttributesInput)
	if r.queue == nil {
		return errValue.Say("SQS can use only durable queues.")
	}
	for _, name := range slices.Sorted(maps.Keys(d.Attributes)) {
		in.Attributes = append(in.Attributes, queueAttribute{name, d.Attributes[name]})
	}
	_, err := r.setQueueAttributes(in)
	return err
}

// RedrivePolicyTo returns the redrive policy that dead-letters to a queue of a tenant. It keeps
// the region of the previous policy, which may be "".
func RedrivePolicyTo(tenant, target string, maxReceives int64, previous string) string {
	region := ""
	if p, _ := parseRedrive(previous); p != nil {
		if _, _, ok := parseARN(p.Target); ok {
			region = strings.Split(p.Target, ":")[3]
		}
	}
	return (&RedrivePolicy{arn(cmp.Or(region, aws.DefaultRegion), tenant, target), maxReceives}).String()
}

// SettleMove stores the outcome of a queue's message move task, if the task has ended. It must
// be called before other code changes the queue's Drain setting, because the task would
// otherwise report that drain's progress as its own.
func SettleMove(client shard.Client, b *broker.Broker, q *queues.Queue) {
	if r := (&Definition{Tenant: q.Tenant(), Name: q.Name()}).request(client, b); r.queue != nil {
		r.settleMove()
	}
}
