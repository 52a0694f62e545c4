package metadata

import (
	"encoding/json"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/parameter"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Parameter is a runtime parameter; see parameter.Parameter. The default Tenant is "".
type Parameter = parameter.Parameter

// ParameterKey names a parameter.
type ParameterKey = parameter.Key

// Parameters returns all parameters, sorted by component, tenant and name. It
// takes no lock.
func (x *Metadata) Parameters() []Parameter { return atomicptr.Load(&x.parameters).All() }

// Parameter returns the value of a parameter, nil if there is none. It takes no lock.
func (x *Metadata) Parameter(k ParameterKey) []byte {
	return atomicptr.Load(&x.parameters).Value(keyOf(k))
}

// parameters is a published snapshot of the parameters.
type parameters struct {
	*parameter.Snapshot
	changed chan struct{} // closed when the snapshot is replaced
}

// publishParameters makes the current parameters readable from any goroutine. Once the broker
// is open, only the metadata group's loop calls it.
func (x *Metadata) publishParameters(s *parameter.Snapshot) {
	old := atomicptr.Load(&x.parameters)
	if old != nil && old.Snapshot == s {
		return
	}
	atomicptr.Store(&x.parameters, &parameters{s, make(chan struct{})})
	if old != nil {
		close(old.changed)
	}
}

// WatchParameters is Parameters with a channel that is closed on the next change.
func (x *Metadata) WatchParameters() (all []Parameter, changed <-chan struct{}) {
	p := atomicptr.Load(&x.parameters)
	return p.All(), p.changed
}

// PutParameter sets a parameter; a limit applies from then on. Errors: ErrInvalidParameter,
// ErrUnknownTenant, ErrUnknownUser, ErrPolicy.
func (x *Metadata) PutParameter(client shard.Client, p *Parameter, done func(created bool, err error)) {
	cmd := &parameter.Put{Parameter: Parameter{Key: keyOf(p.Key), Value: p.Value, Author: p.Author}}
	x.machine.proposeParameter(client, cmd, done)
}

// DeleteParameter deletes a parameter. Error: ErrUnknownParameter.
func (x *Metadata) DeleteParameter(client shard.Client, k ParameterKey, done func(error)) {
	x.machine.proposeParameter(client, &parameter.Delete{Key: keyOf(k)}, func(_ bool, err error) { done(err) })
}

func keyOf(k ParameterKey) ParameterKey {
	if k.Component != parameter.UserLimits {
		k.Tenant = shard.TenantKey(k.Tenant)
	}
	return k
}

// TenantLimit returns a limit of a tenant (parameter.MaxConnections, MaxQueues);
// ok is false when there is none. It takes no lock.
func (x *Metadata) TenantLimit(tenant, name string) (n int64, ok bool) {
	return atomicptr.Load(&x.parameters).Limit(ParameterKey{Component: parameter.TenantLimits, Tenant: shard.TenantKey(tenant), Name: name})
}

// UserLimit returns a limit of a user (parameter.MaxConnections, MaxChannels); ok
// is false when there is none. It takes no lock.
func (x *Metadata) UserLimit(user, name string) (n int64, ok bool) {
	return atomicptr.Load(&x.parameters).Limit(ParameterKey{Component: parameter.UserLimits, Tenant: user, Name: name})
}

// ClusterNameParameter is the global parameter that names the cluster, as in RabbitMQ.
const ClusterNameParameter = "cluster_name"

// ClusterName returns the configured cluster name, or one derived from the cluster id.
// Federation identifies servers by it. It takes no lock.
func (x *Metadata) ClusterName() string {
	return x.ClusterNameFor(atomicptr.Load(&x.parameters).Value(ParameterKey{Component: parameter.Global, Name: ClusterNameParameter}))
}

// ClusterNameFor returns the name that the cluster has if ClusterNameParameter has a value, which may be nil.
func (x *Metadata) ClusterNameFor(value []byte) string {
	var name string
	if json.Unmarshal(value, &name) != nil || name == "" {
		return fmt.Sprintf("polylog-%x", x.opts.Cluster[:4])
	}
	return name
}

// proposeParameter proposes a parameter command. Any goroutine may call it.
func (m *machine) proposeParameter(client shard.Client, cmd parameter.Command, done func(created bool, err error)) {
	m.changeBarrier(client, func(err error) {
		if err == nil {
			err = m.meta.CopyRefusal(client, cmd)
		}
		if err != nil {
			done(false, err)
			return
		}
		m.Proposer().Propose(client, shard.KindParameter, cmd.AppendTo(nil), func(result any, err error) {
			created, _ := result.(bool)
			m.awaitReplicas(func() { done(created, wrapLimitError(err)) })
		})
	})
}

// applyParameter applies a command about parameters.
func (m *machine) applyParameter(_ record.LogTime, payload []byte) error {
	cmd, err := parameter.DecodeCommand(payload)
	if err != nil {
		return err
	}
	local := m.locals.Command()
	created := false
	err = m.checkParameter(cmd)
	if err == nil {
		created, err = m.parameters.Apply(cmd)
	}
	if local != nil {
		local.Result, local.Err = created, err
	}
	return nil
}

// checkParameter refuses a parameter of a tenant or user that does not exist.
func (m *machine) checkParameter(cmd parameter.Command) error {
	p, ok := cmd.(*parameter.Put)
	switch {
	case !ok || p.Component == parameter.Global:
	case p.Component == parameter.UserLimits:
		if m.users.Snapshot().User(p.Tenant) == nil {
			return fmt.Errorf("%w: '%s'", access.ErrUnknownUser, p.Tenant)
		}
	case m.routes.Tenant(p.Tenant) == nil:
		return fmt.Errorf("%w: '%s'", route.ErrUnknownTenant, route.TenantName(p.Tenant))
	}
	return nil
}

// checkQueueLimit enforces a tenant's max-queues limit.
func (m *machine) checkQueueLimit(tenant, name string) error {
	limit, ok := m.parameters.Snapshot().Limit(ParameterKey{Component: parameter.TenantLimits, Tenant: tenant, Name: parameter.MaxQueues})
	if !ok || int64(m.queues[tenant]) < limit || m.catalog.Lookup(tenant, name) != nil {
		return nil
	}
	return &QueueLimitError{Name: name, Tenant: tenant, Limit: limit}
}

// QueueLimitError means that a tenant has reached its queue limit. It wraps ErrPolicy.
type QueueLimitError struct {
	Name, Tenant string
	Limit        int64
}

func (e *QueueLimitError) Error() string {
	return fmt.Sprintf("cannot declare queue '%s': queue limit in vhost '%s' (%d) is reached", e.Name, route.TenantName(e.Tenant), e.Limit)
}

// Unwrap returns ErrPolicy.
func (e *QueueLimitError) Unwrap() error { return topic.ErrTooMany }
