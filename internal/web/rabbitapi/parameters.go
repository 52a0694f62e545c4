package rabbitapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/definitions"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/parameter"
)

// parameterInfo is a parameter of a vhost, with the methods that authorize it.
type parameterInfo ops.Parameter

func parameterInfos(all []ops.Parameter) []parameterInfo {
	list := make([]parameterInfo, len(all))
	for i, p := range all {
		list[i] = parameterInfo(p)
	}
	return list
}

// allParameters returns the parameters of vhosts, without operator policies.
func allParameters(b *broker.Broker, vhosts []string) []parameterInfo {
	return parameterInfos(ops.AllParameters(b, vhosts))
}

func (a *api) parameters(q *request) {
	vhosts, ok := q.tenants()
	if !ok {
		return
	}
	all := parameterInfos(definitions.Parameters(q.broker, vhosts))
	found := slices.DeleteFunc(all, func(p parameterInfo) bool {
		component := q.r.PathValue("component")
		return component != "" && p.Component != component
	})
	rows(q, q.hidePasswords(found...))
}

// theParameter returns the parameter that the path names, or writes an error response and
// returns nil.
func (q *request) theParameter() *parameterInfo {
	vhosts, ok := q.tenants()
	if !ok {
		return nil
	}
	p := findParameter(q.broker, q.r.PathValue("component"), vhosts[0], q.r.PathValue("name"))
	if p == nil {
		q.notFound()
	}
	return p
}

// findParameter returns a parameter of a vhost, or nil.
func findParameter(b *broker.Broker, component, vhost, name string) *parameterInfo {
	for _, p := range allParameters(b, []string{vhost}) {
		if p.Component == component && p.Name == name {
			return &p
		}
	}
	return nil
}

func (a *api) parameter(q *request) {
	if p := q.theParameter(); p != nil {
		q.answer(q.hidePasswords(*p)[0])
	}
}

// value reads the value that a request sets.
func (q *request) value() (v json.RawMessage, ok bool) {
	var body struct {
		Value json.RawMessage `json:"value"`
	}
	if !q.read(&body) {
		return nil, false
	}
	return body.Value, !q.lacks(map[string]bool{"value": body.Value != nil})
}

func (a *api) putParameter(q *request) {
	p := parameterInfo{Vhost: q.r.PathValue("vhost"), Component: q.r.PathValue("component"), Name: q.r.PathValue("name")}
	if _, ok := q.tenants(); !ok {
		return
	}
	if definitions.IsPolicyComponent(p.Component) {
		fail(q.w, http.StatusBadRequest, "bad_request", "policies may not be set using this method")
		return
	}
	var ok bool
	p.Value, ok = q.value()
	if !ok {
		return
	}
	vhosts, err := (*ops.Parameter)(&p).Check()
	if p.Component == parameter.TenantLimits && !q.admin {
		err = errors.New("only administrators set limits")
	}
	if p.Component == schema.Component && !q.admin {
		err = errors.New("only administrators set schemas")
	}
	for _, vhost := range vhosts {
		if !q.mayEnter(vhost) {
			err = fmt.Errorf("user %q may not connect to vhost %q", q.user, vhost)
		}
	}
	if err = cmp.Or(err, p.checkHidden()); err != nil {
		q.invalid(err)
		return
	}
	if q.forbidden(cmp.Or(q.authorizeParameter(&p), q.authorizeExisting(p.Component, p.Vhost, p.Name))) {
		return
	}
	p.Author = q.authorOf(p.Component)
	q.changed(q.ops.AsAMQPClient(p.Vhost).PutParameter(q.r.Context(), ops.Parameter(p)))
}

func (a *api) deleteParameter(q *request) {
	p := q.theParameter()
	switch {
	case p == nil, q.forbidden(cmp.Or(q.authorizeFederated(p), q.authorizeExisting(p.Component, p.Vhost, p.Name))):
	case p.Component == schema.Component && !q.admin:
		fail(q.w, http.StatusBadRequest, "bad_request", "only administrators set schemas")
	case p.Component == parameter.TenantLimits && !q.admin:
		fail(q.w, http.StatusBadRequest, "bad_request", "only administrators set limits")
	default:
		q.changed(false, q.ops.AsAMQPClient(p.Vhost).DeleteParameter(q.r.Context(), p.Component, p.Name))
	}
}

func (a *api) globalParameters(q *request) { rows(q, definitions.GlobalParameters(q.broker)) }

func (a *api) globalParameter(q *request) {
	for _, g := range definitions.GlobalParameters(q.broker) {
		if g.Name == q.r.PathValue("name") {
			q.answer(g)
			return
		}
	}
	q.notFound()
}

func (a *api) putGlobalParameter(q *request) {
	g := definitions.GlobalParameter{Name: q.r.PathValue("name")}
	if g.Name == definitions.ClusterIDParameter {
		fail(q.w, http.StatusBadRequest, "bad_request", "the id of a cluster never changes")
		return
	}
	var ok bool
	g.Value, ok = q.value()
	if !ok {
		return
	}
	q.define(func(ctx context.Context, d *ops.Definer) (bool, error) {
		return d.PutGlobalParameter(ctx, g.Name, g.Value)
	})
}

func (a *api) deleteGlobalParameter(q *request) {
	d, err := q.ops.Definer(q.r.Context())
	if err == nil {
		err = d.DeleteGlobalParameter(q.r.Context(), q.r.PathValue("name"))
	}
	switch {
	case errors.Is(err, broker.ErrUnknownParameter):
		q.notFound()
	case err != nil:
		q.refused(err)
	default:
		q.done(false)
	}
}

func (a *api) clusterName(q *request) {
	q.answer(map[string]string{"name": q.broker.Metadata.ClusterName()})
}

func (a *api) putClusterName(q *request) {
	var body struct{ Name string }
	if !q.read(&body) {
		return
	}
	if q.lacks(map[string]bool{"name": body.Name != ""}) {
		return
	}
	q.define(func(ctx context.Context, d *ops.Definer) (bool, error) {
		return false, d.SetClusterName(ctx, body.Name)
	})
}
