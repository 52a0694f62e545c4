package rabbitapi

import (
	"cmp"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// policyInfo is a policy, in answers and in definitions.
type policyInfo struct {
	Vhost      string    `json:"vhost"`
	Name       string    `json:"name"`
	Pattern    string    `json:"pattern"`
	ApplyTo    string    `json:"apply-to"`
	Definition arguments `json:"definition"`
	Priority   int32     `json:"priority"`
	Author     string    `json:"polylog_author,omitempty"`
}

// allPolicies returns the vhosts' policies, or their operator policies if the parameter
// operator is set.
func allPolicies(b *broker.Broker, vhosts []string, operator bool) []policyInfo {
	all := []policyInfo{}
	for _, vhost := range vhosts {
		answered := make(chan []*metadata.Policy, 1)
		b.Metadata.Policies(vhost, operator, func(found []*metadata.Policy) { answered <- found })
		for _, p := range <-answered {
			all = append(all, policyInfo{vhost, p.Name, p.Pattern, p.ApplyTo, object(wire.Table(p.Definition)), p.Priority, p.Author})
		}
	}
	return all
}

// put creates or replaces a policy for an import, which checks no permissions.
func (p *policyInfo) put(client shard.Client, b *broker.Broker, operator bool) error {
	t, err := wire.FromJSON(p.Definition)
	if err != nil {
		return err
	}
	if p.ApplyTo == "" {
		p.ApplyTo = "all"
	}
	policy := &metadata.Policy{
		Tenant: p.Vhost, Name: p.Name, Operator: operator, Pattern: p.Pattern, ApplyTo: p.ApplyTo, Priority: p.Priority, Definition: route.Table(t),
		Author: p.Author,
	}
	_, err = broker.AwaitValue(func(done func(bool, error)) { b.Metadata.PutPolicy(client, policy, done) })
	return err
}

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
	definition, err := wire.FromJSON(p.Definition)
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
