package rabbitapi

import (
	"context"
	"encoding/json"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/state/parameter"
)

// The limits of vhosts and of users.

type vhostLimits struct {
	Vhost string                     `json:"vhost"`
	Value map[string]json.RawMessage `json:"value"`
}

type userLimits struct {
	User  string                     `json:"user"`
	Value map[string]json.RawMessage `json:"value"`
}

func (a *api) vhostLimits(q *request) {
	vhosts, ok := q.tenants()
	if !ok {
		return
	}
	list := []vhostLimits{}
	for _, vhost := range vhosts {
		if value := ops.LimitsOf(q.broker, parameter.TenantLimits, vhost); len(value) > 0 {
			list = append(list, vhostLimits{vhost, value})
		}
	}
	rows(q, list)
}

func (a *api) userLimits(q *request) {
	if q.r.PathValue("user") != "" && q.theUser() == nil {
		return
	}
	list := []userLimits{}
	for _, u := range q.broker.Metadata.Users() {
		if name := q.r.PathValue("user"); name != "" && name != u.Name {
			continue
		}
		if value := ops.LimitsOf(q.broker, parameter.UserLimits, u.Name); len(value) > 0 {
			list = append(list, userLimits{u.Name, value})
		}
	}
	rows(q, list)
}

// limitKey returns the key of the limit that the path names. If the user or vhost does not
// exist, it writes an error response and ok is false.
func (q *request) limitKey() (k metadata.ParameterKey, ok bool) {
	k = metadata.ParameterKey{Component: parameter.UserLimits, Tenant: q.r.PathValue("user"), Name: q.r.PathValue("name")}
	if k.Tenant != "" {
		return k, q.theUser() != nil
	}
	k.Component, k.Tenant = parameter.TenantLimits, q.r.PathValue("vhost")
	_, ok = q.tenants()
	return k, ok
}

func (a *api) putLimit(q *request) {
	k, ok := q.limitKey()
	if !ok {
		return
	}
	value, ok := q.value()
	if !ok {
		return
	}
	q.define(func(ctx context.Context, d *ops.Definer) (bool, error) { return false, d.SetLimit(ctx, k, value) })
}

// deleteLimit also succeeds if the limit does not exist, as in RabbitMQ.
func (a *api) deleteLimit(q *request) {
	k, ok := q.limitKey()
	if !ok {
		return
	}
	q.define(func(ctx context.Context, d *ops.Definer) (bool, error) { return false, d.ClearLimit(ctx, k) })
}
