package api

import (
	"cmp"
	"math"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func scheduleRoutes() []endpoint {
	operatorParam := flagParam("operator", "Use operator policies, which limit what other policies and clients set.")
	return []endpoint{
		withResult("GET /v1/queues/{name}/schedule", "List scheduled messages", listSchedule,
			numberParam("from", "The earliest due time, in Unix milliseconds."),
			numberParam("max", "The most messages to return. The default is 100.")).
			needs("describe on the queue"),
		withBody("POST /v1/queues/{name}/schedule/cancel", "Delete a scheduled message", cancelScheduled).needs("read on the queue"),
		withBody("POST /v1/queues/{name}/schedule/now", "Deliver a scheduled message now", deliverNow).needs("read on the queue"),
		withResult("GET /v1/policies", "List policies", listPolicies, operatorParam),
		withBody("PUT /v1/policies/{name}", "Create or replace a policy", putPolicy, operatorParam),
		plain("DELETE /v1/policies/{name}", "Delete a policy", deletePolicy, operatorParam),
	}
}

func listSchedule(c *call) ([]apitypes.Scheduled, error) {
	from, errFrom := c.number("from", 0, 0, math.MaxInt64)
	limit, errLimit := c.number("max", 100, 1, maxSchedule)
	if err := cmp.Or(errFrom, errLimit); err != nil {
		return nil, err
	}
	return c.ops.Scheduled(c.Context(), c.name(), from, int(limit))
}

func cancelScheduled(c *call, x apitypes.Scheduled) error {
	return c.ops.CancelScheduled(c.Context(), c.name(), x)
}

func deliverNow(c *call, x apitypes.Scheduled) error {
	return c.ops.DeliverNow(c.Context(), c.name(), x)
}

func listPolicies(c *call) ([]apitypes.Policy, error) {
	operator, err := c.flag("operator")
	if err != nil {
		return nil, err
	}
	return c.ops.Policies(c.Context(), operator)
}

func putPolicy(c *call, p apitypes.Policy) error {
	operator, err := c.flag("operator")
	if err != nil {
		return err
	}
	_, err = c.ops.PutPolicy(c.Context(), c.name(), operator, &p)
	return err
}

func deletePolicy(c *call) error {
	operator, err := c.flag("operator")
	if err != nil {
		return err
	}
	return c.ops.DeletePolicy(c.Context(), c.name(), operator)
}
