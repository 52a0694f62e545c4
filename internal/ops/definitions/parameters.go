package definitions

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/state/parameter"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// parameterInfo is a parameter in definitions.
type parameterInfo ops.Parameter

// The components under which RabbitMQ stores policies as parameters.
const (
	componentPolicy         = "policy"
	componentOperatorPolicy = "operator_policy"
)

// IsPolicyComponent reports whether the parameters of a component are policies.
func IsPolicyComponent(component string) bool {
	return component == componentPolicy || component == componentOperatorPolicy
}

// Parameters returns the parameters of vhosts with their operator policies, which RabbitMQ lists among them.
func Parameters(b *broker.Broker, vhosts []string) []ops.Parameter {
	list := ops.AllParameters(b, vhosts)
	for _, p := range Policies(b, vhosts, true) {
		value := text(map[string]any{"pattern": p.Pattern, "apply-to": p.ApplyTo, "definition": p.Definition, "priority": p.Priority})
		list = append(list, ops.Parameter{Vhost: p.Vhost, Component: componentOperatorPolicy, Name: p.Name, Value: json.RawMessage(value)})
	}
	return list
}

// Policy is a policy, in answers and in definitions.
type Policy struct {
	Vhost      string    `json:"vhost"`
	Name       string    `json:"name"`
	Pattern    string    `json:"pattern"`
	ApplyTo    string    `json:"apply-to"`
	Definition Arguments `json:"definition"`
	Priority   int32     `json:"priority"`
	Author     string    `json:"polylog_author,omitempty"`
}

// Policies returns the vhosts' policies, or their operator policies if the parameter
// operator is set.
func Policies(b *broker.Broker, vhosts []string, operator bool) []Policy {
	all := []Policy{}
	for _, vhost := range vhosts {
		answered := make(chan []*metadata.Policy, 1)
		b.Metadata.Policies(vhost, operator, func(found []*metadata.Policy) { answered <- found })
		for _, p := range <-answered {
			all = append(all, Policy{vhost, p.Name, p.Pattern, p.ApplyTo, ObjectOf(field.Table(p.Definition)), p.Priority, p.Author})
		}
	}
	return all
}

// put creates or replaces a policy for an import, which checks no permissions.
func (p *Policy) put(ctx context.Context, d *ops.Definer, operator bool) error {
	t, err := field.FromJSON(p.Definition)
	if err != nil {
		return err
	}
	if p.ApplyTo == "" {
		p.ApplyTo = "all"
	}
	policy := &metadata.Policy{
		Tenant:     p.Vhost,
		Name:       p.Name,
		Operator:   operator,
		Pattern:    p.Pattern,
		ApplyTo:    p.ApplyTo,
		Priority:   p.Priority,
		Definition: route.Table(t),
		Author:     p.Author,
	}
	_, err = d.PutPolicy(ctx, policy)
	return err
}

// GlobalParameter is a global parameter, in answers and in definitions.
type GlobalParameter struct {
	Name  string          `json:"name"`
	Value json.RawMessage `json:"value"`
}

// ClusterIDParameter is the global parameter that every cluster has.
const ClusterIDParameter = "internal_cluster_id"

// GlobalParameters returns the global parameters, sorted by name.
func GlobalParameters(b *broker.Broker) []GlobalParameter {
	id, _ := json.Marshal("rabbitmq-cluster-id-" + uuid.UUID(b.ClusterID()).String())
	all := []GlobalParameter{{ClusterIDParameter, id}}
	for _, p := range b.Metadata.Parameters() {
		if p.Component == parameter.Global {
			all = append(all, GlobalParameter{p.Name, p.Value})
		}
	}
	slices.SortFunc(all, func(a, b GlobalParameter) int { return strings.Compare(a.Name, b.Name) })
	return all
}
