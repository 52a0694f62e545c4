package ops

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/federation"
	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/bridge/shovel"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/parameter"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Parameter is a parameter of a vhost in RabbitMQ's form: a shovel, a federation upstream or upstream set, a
// schema, or the vhost's limits.
type Parameter struct {
	Vhost string `json:"vhost,omitempty"`
	// Component is the kind of parameter, such as shovel.Component or federation.Upstream.
	Component string          `json:"component"`
	Name      string          `json:"name"`
	Value     json.RawMessage `json:"value"`
	// Author is the policymaker whose rights limit the parameter, or "" (ADR 67).
	Author string `json:"polylog_author,omitempty"`
}

// LimitsName is the name of the parameter that holds a vhost's limits.
const LimitsName = "limits"

// Check validates a parameter without storing it. Its errors are Invalid. It also returns the local vhosts
// that the parameter connects to without a password, to which its author must have access.
func (p *Parameter) Check() (vhosts []string, err error) {
	switch p.Component {
	case parameter.TenantLimits:
	case schema.Component:
		_, err = schema.Parse(p.Value, parameter.MaxValueLen)
	case shovel.Component:
		var c *shovel.Config
		c, err = shovel.Parse(p.Name, p.Value)
		if err == nil {
			vhosts = c.Vhosts()
		}
	case federation.Upstream, federation.UpstreamSet:
		vhosts, err = federation.Check(p.Component, p.Vhost, p.Name, p.Value)
	default:
		err = fmt.Errorf("component %s not found", p.Component)
	}
	if err != nil {
		return nil, kindError{Invalid, err}
	}
	return vhosts, nil
}

// RefersToSecret reports whether a shovel or upstream has a password that is a reference.
func (p *Parameter) RefersToSecret() bool {
	_, referenced := link.Passwords(p.Value)
	return referenced && (p.Component == shovel.Component || p.Component == federation.Upstream)
}

// AllParameters returns the parameters of vhosts, with their passwords. It checks no permissions. The limits
// of a vhost are one parameter, as in RabbitMQ.
func AllParameters(b *broker.Broker, vhosts []string) []Parameter {
	all := []Parameter{}
	for _, p := range b.Metadata.Parameters() {
		vhost := route.TenantName(p.Tenant)
		switch p.Component {
		case parameter.Global, parameter.UserLimits, parameter.TenantLimits, parameter.TenantMetadata,
			mirror.OwnedComponent, InactiveJobComponent, federation.LedgerComponent,
			HealthRuleComponent:
		default:
			if slices.Contains(vhosts, vhost) {
				all = append(all, Parameter{vhost, p.Component, p.Name, p.Value, p.Author})
			}
		}
	}
	for _, vhost := range vhosts {
		if value := LimitsOf(b, parameter.TenantLimits, vhost); len(value) > 0 {
			text, _ := json.Marshal(value) // strings and valid JSON cannot fail
			all = append(all, Parameter{vhost, parameter.TenantLimits, LimitsName, text, ""})
		}
	}
	return all
}

// LimitsOf returns the limits of a vhost (parameter.TenantLimits) or of a user (parameter.UserLimits), by name.
func LimitsOf(b *broker.Broker, component, whose string) map[string]json.RawMessage {
	value := map[string]json.RawMessage{}
	for _, name := range []string{parameter.MaxConnections, parameter.MaxChannels, parameter.MaxQueues} {
		if v := b.Metadata.Parameter(metadata.ParameterKey{Component: component, Tenant: whose, Name: name}); v != nil {
			value[name] = v
		}
	}
	return value
}

// Parameters returns the vhost's parameters of a component, sorted by name. Their values hold passwords, so it
// needs an administrator.
func (o *Operator) Parameters(component string) ([]Parameter, error) {
	if err := o.RequireAdministrator(); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(AllParameters(o.broker, []string{o.Tenant}), func(p Parameter) bool { return p.Component != component }), nil
}

// authorizeParameters returns a Denied error unless the principal may change the parameters of a component.
// Shovels and upstreams need the same rights as policies, and limits and schemas those of operator policies.
func (o *Operator) authorizeParameters(component string) error {
	return o.authorizePolicies(component == parameter.TenantLimits || component == schema.Component)
}

// PutParameter validates a parameter, and creates or replaces it in the Operator's vhost. It ignores p.Vhost.
func (o *Operator) PutParameter(ctx context.Context, p Parameter) (created bool, err error) {
	if err := o.authorizeParameters(p.Component); err != nil {
		return false, err
	}
	p.Vhost = o.Tenant
	return NewDefiner(o.broker, shard.ClientOf(ctx)).PutParameter(ctx, &p)
}

// DeleteParameter deletes a parameter of the Operator's vhost.
func (o *Operator) DeleteParameter(ctx context.Context, component, name string) error {
	if err := o.authorizeParameters(component); err != nil {
		return err
	}
	return NewDefiner(o.broker, shard.ClientOf(ctx)).DeleteParameter(ctx, component, o.Tenant, name)
}

// PutParameter validates a parameter, and creates or replaces it.
func (d *Definer) PutParameter(ctx context.Context, p *Parameter) (created bool, err error) {
	if _, err := p.Check(); err != nil {
		return false, err
	}
	if p.Component != parameter.TenantLimits {
		return d.putValue(ctx, &metadata.Parameter{
			Key: metadata.ParameterKey{Component: p.Component, Tenant: p.Vhost, Name: p.Name}, Value: p.Value, Author: p.Author,
		})
	}
	var limits map[string]json.RawMessage
	if isEmptyList := string(bytes.TrimSpace(p.Value)) == "[]"; !isEmptyList { // some tools write that for an empty object
		if err := json.Unmarshal(p.Value, &limits); err != nil {
			return false, Errorf(Invalid, "the limits of a vhost are an object: %w", err)
		}
	}
	created = len(LimitsOf(d.broker, p.Component, p.Vhost)) == 0
	return created, d.SetLimits(ctx, p.Component, p.Vhost, limits)
}

// DeleteParameter deletes a parameter of a vhost. A missing one is broker.ErrUnknownParameter.
func (d *Definer) DeleteParameter(ctx context.Context, component, vhost, name string) error {
	if component == parameter.TenantLimits {
		return d.SetLimits(ctx, component, vhost, nil)
	}
	if component == HealthRuleComponent { // a rule needs the rights of its object
		return broker.ErrUnknownParameter
	}
	return d.deleteValue(ctx, metadata.ParameterKey{Component: component, Tenant: vhost, Name: name})
}

// PutGlobalParameter creates or replaces a parameter that belongs to no vhost.
func (d *Definer) PutGlobalParameter(ctx context.Context, name string, value json.RawMessage) (created bool, err error) {
	return d.putValue(ctx, &metadata.Parameter{Key: metadata.ParameterKey{Component: parameter.Global, Name: name}, Value: value})
}

// DeleteGlobalParameter deletes such a parameter. A missing one is broker.ErrUnknownParameter.
func (d *Definer) DeleteGlobalParameter(ctx context.Context, name string) error {
	return d.deleteValue(ctx, metadata.ParameterKey{Component: parameter.Global, Name: name})
}

// SetLimits gives a vhost or a user exactly these limits; see LimitsOf.
func (d *Definer) SetLimits(ctx context.Context, component, whose string, limits map[string]json.RawMessage) error {
	for name := range LimitsOf(d.broker, component, whose) {
		if _, stays := limits[name]; !stays {
			if err := d.ClearLimit(ctx, metadata.ParameterKey{Component: component, Tenant: whose, Name: name}); err != nil {
				return err
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(limits)) {
		if err := d.SetLimit(ctx, metadata.ParameterKey{Component: component, Tenant: whose, Name: name}, limits[name]); err != nil {
			return err
		}
	}
	return nil
}

// SetLimit sets one limit of the vhost or user that k.Tenant names.
func (d *Definer) SetLimit(ctx context.Context, k metadata.ParameterKey, value json.RawMessage) error {
	_, err := d.putValue(ctx, &metadata.Parameter{Key: k, Value: value})
	return err
}

// ClearLimit removes one limit. A missing one is not an error.
func (d *Definer) ClearLimit(ctx context.Context, k metadata.ParameterKey) error {
	if err := d.deleteValue(ctx, k); !errors.Is(err, broker.ErrUnknownParameter) {
		return err
	}
	return nil
}

func (d *Definer) putValue(ctx context.Context, p *metadata.Parameter) (created bool, err error) {
	if err := d.checkRename(ctx, p.Key, p.Value); err != nil {
		return false, err
	}
	if d.draft != nil {
		return d.draft.PutValue(p, len(LimitsOf(d.broker, p.Component, p.Tenant)) > 0)
	}
	return broker.AwaitValueContext(ctx, func(done func(bool, error)) { d.broker.Metadata.PutParameter(d.client, p, done) })
}

func (d *Definer) deleteValue(ctx context.Context, k metadata.ParameterKey) error {
	if err := d.checkRename(ctx, k, nil); err != nil {
		return err
	}
	if d.draft != nil {
		return d.draft.DeleteValue(k)
	}
	return broker.AwaitContext(ctx, func(done func(error)) { d.broker.Metadata.DeleteParameter(d.client, k, done) })
}

// InactiveJobComponent is the component of the parameters that hold InactiveJobs. No list of parameters shows them.
const InactiveJobComponent = "mirrored-jobs"

// SetClusterName names the cluster. It is a Conflict to rename a cluster that has federated exchanges.
func (d *Definer) SetClusterName(ctx context.Context, name string) error {
	value, err := json.Marshal(name)
	if err != nil {
		return fmt.Errorf("encoding the cluster's name: %w", err)
	}
	_, err = d.PutGlobalParameter(ctx, metadata.ClusterNameParameter, value)
	return err
}

// checkRename refuses a value for a parameter, or its deletion if value is nil, that renames a cluster with federated
// exchanges. The queues at their upstreams are named after the cluster, so their messages would be lost.
func (d *Definer) checkRename(ctx context.Context, k metadata.ParameterKey, value []byte) error {
	m := d.broker.Metadata
	if k.Component != parameter.Global || k.Name != metadata.ClusterNameParameter || m.ClusterNameFor(value) == m.ClusterName() {
		return nil
	}
	vhost, exchange, err := federation.FirstExchange(ctx, d.broker)
	if err != nil || exchange == "" {
		return err
	}
	return Errorf(Conflict, "renaming the cluster would lose the messages that wait upstream for the federated exchange '%s' in vhost '%s': "+
		"let the upstreams' queues drain, and remove the federation policies until the cluster has its new name", exchange, vhost)
}
