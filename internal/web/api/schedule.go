package api

import (
	"math"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
)

func scheduleRoutes() []endpoint {
	operatorParam := flagParam("operator", "Use operator policies, which limit what other policies and clients set.")
	return []endpoint{
		withResult("GET /v1/queues/{name}/schedule", "List scheduled messages", listSchedule,
			numberParam("from", "The earliest due time, in Unix milliseconds."), numberParam("max", "The most messages to return. The default is 100.")),
		withBody("POST /v1/queues/{name}/schedule/cancel", "Delete a scheduled message", cancelScheduled),
		withBody("POST /v1/queues/{name}/schedule/now", "Deliver a scheduled message now", deliverNow),
		withResult("GET /v1/policies", "List policies", listPolicies, operatorParam),
		withBody("PUT /v1/policies/{name}", "Create or replace a policy", putPolicy, operatorParam),
		plain("DELETE /v1/policies/{name}", "Delete a policy", deletePolicy, operatorParam),
	}
}

func listSchedule(c *call) ([]apitypes.Scheduled, error) {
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

func cancelScheduled(c *call, x apitypes.Scheduled) error {
	return c.reschedule(x, (*queues.Queue).CancelScheduled)
}

func deliverNow(c *call, x apitypes.Scheduled) error {
	return c.reschedule(x, (*queues.Queue).DeliverNow)
}

func (c *call) reschedule(x apitypes.Scheduled, change func(*queues.Queue, queues.Scheduled, func(error))) error {
	q, err := c.queue(c.name())
	if err != nil {
		return err
	}
	return broker.AwaitContext(c.Context(), func(done func(error)) {
		change(q, queues.Scheduled{At: x.At, Offset: record.Offset(x.Offset), Priority: x.Level}, done)
	})
}

func listPolicies(c *call) ([]apitypes.Policy, error) {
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

func putPolicy(c *call, p apitypes.Policy) error {
	operator, err := c.flag("operator")
	if err != nil {
		return err
	}
	definition, err := encode(p.Definition)
	if err != nil {
		return err
	}
	policy := &metadata.Policy{
		Tenant: c.tenant, Name: c.name(), Operator: operator, Pattern: p.Pattern, ApplyTo: p.ApplyTo, Priority: p.Priority, Definition: definition,
	}
	_, err = broker.AwaitValueContext(c.Context(), func(done func(bool, error)) { c.b.Metadata.PutPolicy(policy, done) })
	return err
}

func deletePolicy(c *call) error {
	operator, err := c.flag("operator")
	if err != nil {
		return err
	}
	return broker.AwaitContext(c.Context(), func(done func(error)) { c.b.Metadata.DeletePolicy(c.tenant, c.name(), operator, done) })
}
