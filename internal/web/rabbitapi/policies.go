package rabbitapi

import (
	"cmp"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/definitions"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// policyInfo is a policy in requests and responses.
type policyInfo = definitions.Policy

var allPolicies = definitions.Policies

// policySet holds the handlers for either regular policies or operator policies.
type policySet struct{ operator bool }

func (s policySet) list(_ *api, q *request) {
	if vhosts, ok := q.tenants(); ok {
		rows(q, allPolicies(q.broker, vhosts, s.operator))
	}
}

func (s policySet) find(q *request) *policyInfo {
	vhosts, ok := q.tenants()
	if !ok {
		return nil
	}
	for _, p := range allPolicies(q.broker, vhosts, s.operator) {
		if p.Name == q.r.PathValue("name") {
			return &p
		}
	}
	q.notFound()
	return nil
}

func (s policySet) get(_ *api, q *request) {
	if p := s.find(q); p != nil {
		q.answer(p)
	}
}

func (s policySet) put(_ *api, q *request) {
	var p policyInfo
	if _, ok := q.tenants(); !ok || !q.read(&p) {
		return
	}
	if q.lacks(map[string]bool{"pattern": p.Pattern != "", "definition": p.Definition != nil}) {
		return
	}
	p.Vhost, p.Name = q.r.PathValue("vhost"), q.r.PathValue("name")
	if q.forbidden(q.authorizePolicy(&p)) {
		return
	}
	var created bool
	definition, err := field.FromJSON(p.Definition)
	if err == nil {
		policy := &apitypes.Policy{Pattern: p.Pattern, ApplyTo: cmp.Or(p.ApplyTo, "all"), Priority: p.Priority, Table: definition}
		created, err = q.ops.AsAMQPClient(p.Vhost).PutPolicy(q.r.Context(), p.Name, s.operator, policy)
	}
	if err != nil {
		q.invalid(err)
		return
	}
	q.done(created)
}

func (s policySet) remove(_ *api, q *request) {
	if p := s.find(q); p != nil && !q.forbidden(q.authorizeScope(p)) {
		q.changed(false, q.ops.AsAMQPClient(p.Vhost).DeletePolicy(q.r.Context(), p.Name, s.operator))
	}
}

var userPolicies, operatorPolicies = policySet{}, policySet{operator: true}
