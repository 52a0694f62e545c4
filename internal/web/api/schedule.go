package api

import (
	"math"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
)

func (definitions) listSchedule(c *call) (any, error) {
	q, err := c.queue(c.name())
	if err != nil {
		return nil, err
	}
	from, err := c.number("from", 0, 0, math.MaxInt64)
	if err != nil {
		return nil, err
	}
	most, err := c.number("max", 100, 1, maxSchedule)
	if err != nil {
		return nil, err
	}
	waiting, err := broker.AwaitValueContext(c.Context(), func(done func([]queues.Scheduled, error)) { q.Scheduled(from, int(most), done) })
	list := []apitypes.Scheduled{}
	for _, x := range waiting {
		list = append(list, apitypes.Scheduled{At: x.At, Offset: int64(x.Offset), Level: x.Priority})
	}
	return list, err
}

func (definitions) cancelScheduled(c *call) (any, error) {
	return c.reschedule((*queues.Queue).CancelScheduled)
}

func (definitions) deliverNow(c *call) (any, error) {
	return c.reschedule((*queues.Queue).DeliverNow)
}

func (c *call) reschedule(change func(*queues.Queue, queues.Scheduled, func(error))) (any, error) {
	x, err := decodeBody[apitypes.Scheduled](c)
	if err != nil {
		return nil, err
	}
	q, err := c.queue(c.name())
	if err != nil {
		return nil, err
	}
	return nil, broker.AwaitContext(c.Context(), func(done func(error)) {
		change(q, queues.Scheduled{At: x.At, Offset: record.Offset(x.Offset), Priority: x.Level}, done)
	})
}

func (definitions) listPolicies(c *call) (any, error) {
	operator, err := c.flag("operator")
	if err != nil {
		return nil, err
	}
	policies, err := broker.AwaitValueContext(c.Context(), func(done func([]*metadata.Policy, error)) {
		c.b.Metadata.Policies(c.tenant, operator, func(list []*metadata.Policy) { done(list, nil) })
	})
	list := []apitypes.Policy{}
	for _, p := range policies {
		list = append(list, apitypes.Policy{Name: p.Name, Pattern: p.Pattern, ApplyTo: p.ApplyTo, Priority: p.Priority, Definition: decode(p.Definition)})
	}
	return list, err
}

func (definitions) putPolicy(c *call) (any, error) {
	operator, err := c.flag("operator")
	if err != nil {
		return nil, err
	}
	p, err := decodeBody[apitypes.Policy](c)
	if err != nil {
		return nil, err
	}
	definition, err := encode(p.Definition)
	if err != nil {
		return nil, err
	}
	policy := &metadata.Policy{
		Tenant: c.tenant, Name: c.name(), Operator: operator, Pattern: p.Pattern, ApplyTo: p.ApplyTo, Priority: p.Priority, Definition: definition,
	}
	_, err = broker.AwaitValueContext(c.Context(), func(done func(bool, error)) { c.b.Metadata.PutPolicy(policy, done) })
	return nil, err
}

func (definitions) deletePolicy(c *call) (any, error) {
	operator, err := c.flag("operator")
	if err != nil {
		return nil, err
	}
	return nil, broker.AwaitContext(c.Context(), func(done func(error)) { c.b.Metadata.DeletePolicy(c.tenant, c.name(), operator, done) })
}
