package connectors

import (
	"context"
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/connect"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/bridge/connect/webhook"
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/reach"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Operator holds the operations on a tenant's connectors. Administrators may use all. Users with the tag
// monitoring may use those that change nothing and call no address, and do not see secrets.
type Operator struct {
	o       *ops.Operator
	service *connect.Service
	tenant  string
}

// For returns the operations on connectors, or a Denied error if the principal may use none.
func For(o *ops.Operator) (*Operator, error) {
	if o.RequireMonitoring() != nil {
		return nil, ops.Errorf(ops.Denied, "connectors are for users with the tag administrator or monitoring, and %s has neither", o.Who)
	}
	return &Operator{o, o.Node().Connectors(), shard.TenantKey(o.Tenant)}, nil
}

// connectKinds has the kinds of the errors of package connect.
var connectKinds = map[error]ops.ErrorKind{
	connect.ErrUnknown: ops.NotFound, connect.ErrExists: ops.Conflict, connect.ErrChanged: ops.Conflict, connect.ErrInvalid: ops.Invalid,
	job.ErrNoMemory: ops.Conflict,
}

// aboutConnectors gives an error of package connect its kind.
func aboutConnectors(err error) error {
	for sentinel, kind := range connectKinds {
		if errors.Is(err, sentinel) {
			return ops.Errorf(kind, "%w", err)
		}
	}
	return err
}

// Plugins returns the classes of connectors, converters, transforms and predicates.
func (c *Operator) Plugins() []connect.Plugin { return c.service.Plugins() }

// Definitions describes the settings of a class.
func (c *Operator) Definitions(class string) ([]rest.Definition, error) {
	all, err := c.service.Definitions(class)
	return all, aboutConnectors(err)
}

// Class returns the class of connectors that a name stands for, or nil.
func (c *Operator) Class(name string) *plugin.Class { return c.service.Class(name) }

// Sections returns the tables of settings that apply to a configuration.
func (c *Operator) Sections(config rest.Config) []connect.Section {
	return c.service.Sections(config)
}

// List returns the connectors by name.
func (c *Operator) List() []*connect.Connector { return c.list(false) }

// Deleted returns the deleted connectors whose positions are still kept, by name.
func (c *Operator) Deleted() []*connect.Connector { return c.list(true) }

func (c *Operator) list(deleted bool) []*connect.Connector {
	return slices.DeleteFunc(c.service.All(), func(x *connect.Connector) bool {
		return x.Tenant() != c.tenant || (x.State() == rest.Deleted) != deleted
	})
}

// Get returns a connector, for the methods that read it.
func (c *Operator) Get(name string) (*connect.Connector, error) {
	x, err := c.service.Get(c.tenant, name)
	return x, aboutConnectors(err)
}

// Describe returns a connector's definition. Only administrators see its secrets.
func (c *Operator) Describe(x *connect.Connector) rest.Connector {
	d := c.service.Describe(x)
	if c.o.RequireAdministrator() != nil {
		d.Config = c.Masked(d.Config)
	}
	return d
}

// Masked returns a configuration without its secrets.
func (c *Operator) Masked(config rest.Config) rest.Config { return c.service.Masked(config) }

// Statuses returns the status of each connector. It waits for shards at most ops.HealthCheckTime.
func (c *Operator) Statuses(ctx context.Context, of ...*connect.Connector) []rest.Status {
	ctx, cancel := context.WithTimeout(ctx, ops.HealthCheckTime)
	defer cancel()
	return c.service.Statuses(ctx, of)
}

// Offsets returns a connector's committed offsets.
func (c *Operator) Offsets(ctx context.Context, x *connect.Connector) ([]plugin.Offset, error) {
	offsets, err := c.service.Offsets(ctx, x)
	return offsets, aboutConnectors(err)
}

// Topics returns the topics and queues that a connector uses.
func (c *Operator) Topics(ctx context.Context, x *connect.Connector) ([]string, error) {
	topics, err := reach.ConnectorTopics(ctx, c.service, x)
	return topics, aboutConnectors(err)
}

func (c *Operator) owner() access.Principal {
	who := c.o.Who
	who.Tenant = c.tenant
	return who
}

// Validate checks a configuration, and connects to its outside system.
func (c *Operator) Validate(ctx context.Context, config rest.Config) (rest.Validation, error) {
	if err := c.o.RequireAdministrator(); err != nil {
		return rest.Validation{}, err
	}
	v := c.service.Validate(ctx, c.owner(), c.tenant, config)
	i := slices.IndexFunc(v.Configs, func(x rest.Checked) bool { return x.Value.Name == webhook.TargetSetting })
	if err := c.checkWebhookTarget(config); err != nil && i >= 0 {
		v.Configs[i].Value.Errors, v.ErrorCount = append(v.Configs[i].Value.Errors, err.Error()), v.ErrorCount+1
	}
	return v, nil
}

// Put creates or changes a connector, which then runs with the principal's rights. It sets the request's
// owner and tenant.
func (c *Operator) Put(ctx context.Context, r connect.Request) (_ rest.Connector, created bool, _ error) {
	if err := c.o.RequireAdministrator(); err != nil {
		return rest.Connector{}, false, err
	}
	if err := c.checkWebhookTarget(r.Config); err != nil {
		return rest.Connector{}, false, ops.Errorf(ops.Invalid, "%s: %w", webhook.TargetSetting, err)
	}
	r.Owner, r.Tenant = c.owner(), c.tenant
	stored, err := c.service.Put(ctx, &r)
	if err != nil {
		return rest.Connector{}, false, aboutConnectors(err)
	}
	d := c.Describe(stored.Connector)
	d.Warnings = stored.Warnings
	return d, stored.Created, nil
}

// Patch changes some settings of a connector.
func (c *Operator) Patch(ctx context.Context, name string, patch rest.Patch) (d rest.Connector, _ error) {
	err := c.change(name, func(x *connect.Connector) (err error) {
		d, _, err = c.Put(ctx, connect.Request{Name: name, Config: patch.ApplyTo(c.service.Describe(x).Config), Based: x})
		return err
	})
	return d, err
}

func (c *Operator) change(name string, do func(*connect.Connector) error) error {
	if err := c.o.RequireAdministrator(); err != nil {
		return err
	}
	x, err := c.Get(name)
	if err != nil {
		return err
	}
	return aboutConnectors(do(x))
}

// SetState makes a connector rest.Running, rest.Paused or rest.Stopped.
func (c *Operator) SetState(ctx context.Context, name, state string) error {
	return c.change(name, func(x *connect.Connector) error { return c.service.SetState(ctx, x, state) })
}

// AcceptRollback resumes a connector that has stopped because the cluster or its outside system has lost records.
func (c *Operator) AcceptRollback(ctx context.Context, name string) error {
	return c.change(name, func(x *connect.Connector) error { return c.service.AcceptRollback(ctx, x) })
}

// Restart starts a connector's tasks again, with onlyFailed only if it has failed.
func (c *Operator) Restart(ctx context.Context, name string, onlyFailed bool) error {
	return c.change(name, func(x *connect.Connector) (err error) {
		if !onlyFailed || x.State() == rest.Failed {
			_, err = c.service.Restart(ctx, x)
		}
		return err
	})
}

// SetOffsets changes some offsets of a stopped connector, or resets all if there are none.
func (c *Operator) SetOffsets(ctx context.Context, name string, offsets []plugin.Offset) error {
	return c.change(name, func(x *connect.Connector) error { return c.service.SetOffsets(ctx, x, offsets) })
}

// RequestSnapshot makes a source write all rows of one of its tables again.
func (c *Operator) RequestSnapshot(ctx context.Context, name, table string) error {
	return c.change(name, func(x *connect.Connector) error { return c.service.RequestSnapshot(ctx, x, table) })
}

// ResetTopics makes a source forget which topics it has written.
func (c *Operator) ResetTopics(ctx context.Context, name string) error {
	return c.change(name, func(x *connect.Connector) error { return c.service.ResetTopics(ctx, x) })
}

// Delete deletes a connector. With forget, its position is not kept. The result describes what is left
// behind, such as a replication slot, and may be empty.
func (c *Operator) Delete(ctx context.Context, name string, forget bool) (remains string, _ error) {
	if err := c.o.RequireAdministrator(); err != nil {
		return "", err
	}
	remains = c.service.Remains(c.tenant, name, forget)
	return remains, aboutConnectors(c.service.Delete(ctx, c.tenant, name, forget))
}
