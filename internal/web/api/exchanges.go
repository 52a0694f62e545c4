package api

import (
	"iter"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (c *call) describeExchange(x *metadata.Exchange) apitypes.Exchange {
	return apitypes.Exchange{
		Tenant: c.tenant, Name: x.Name, Type: x.Type, Durable: x.Durable, AutoDelete: x.AutoDelete, Internal: x.Internal,
		Arguments: decode(x.Arguments),
	}
}

func (definitions) listExchanges(c *call) (any, error) {
	list := []apitypes.Exchange{}
	for x := range c.b.Metadata.Exchanges(c.tenant) {
		list = append(list, c.describeExchange(x))
	}
	return list, nil
}

func (definitions) getExchange(c *call) (any, error) {
	x := c.b.Metadata.Exchange(c.tenant, c.name())
	if x == nil {
		return nil, missing("exchange", c.name(), c.tenant)
	}
	return c.describeExchange(x), nil
}

func (d definitions) putExchange(c *call) (any, error) {
	n, err := decodeBody[apitypes.NewExchange](c)
	if err != nil {
		return nil, err
	}
	args, err := encode(n.Arguments)
	if err != nil {
		return nil, err
	}
	spec := &metadata.ExchangeSpec{
		Tenant: c.tenant, Name: c.name(), Type: n.Type, Durable: n.Durable, AutoDelete: n.AutoDelete, Internal: n.Internal, Arguments: args,
	}
	created, err := broker.AwaitValueContext(c.Context(), func(done func(bool, error)) { c.b.Metadata.DeclareExchange(spec, done) })
	if err != nil {
		return nil, err
	}
	c.existed = !created
	return d.getExchange(c)
}

func (definitions) deleteExchange(c *call) (any, error) {
	if c.b.Metadata.Exchange(c.tenant, c.name()) == nil {
		return nil, missing("exchange", c.name(), c.tenant)
	}
	ifUnused, err := c.flag("if-unused")
	if err != nil {
		return nil, err
	}
	return nil, broker.AwaitContext(c.Context(), func(done func(error)) { c.b.Metadata.DeleteExchange(c.tenant, c.name(), ifUnused, done) })
}

// The two kinds of destination.
const (
	toQueue    = "queue"
	toExchange = "exchange"
)

func (definitions) listBindings(c *call) (any, error) {
	bindings, err := broker.AwaitValueContext(c.Context(), func(done func(iter.Seq[metadata.Binding], error)) {
		c.b.Metadata.Bindings(c.tenant, func(all iter.Seq[metadata.Binding]) { done(all, nil) })
	})
	if err != nil {
		return nil, err
	}
	list := []apitypes.Binding{}
	for x := range bindings {
		b := apitypes.Binding{Source: x.Source, Destination: x.Destination, DestinationType: toQueue, Key: x.Key, Arguments: decode(x.Arguments)}
		if x.ToExchange {
			b.DestinationType = toExchange
		}
		list = append(list, b)
	}
	return list, nil
}

// binding decodes the binding in the request's body.
func (c *call) binding() (*metadata.Binding, error) {
	b, err := decodeBody[apitypes.Binding](c)
	if err != nil {
		return nil, err
	}
	if b.DestinationType != toQueue && b.DestinationType != toExchange && b.DestinationType != "" {
		return nil, wrong("destinationType is %s or %s", toQueue, toExchange)
	}
	args, err := encode(b.Arguments)
	return &metadata.Binding{
		Tenant: c.tenant, Source: b.Source, Destination: b.Destination, ToExchange: b.DestinationType == toExchange,
		Key: b.Key, Arguments: args,
	}, err
}

func (c *call) changeBinding(change func(*metadata.Binding, *queues.Session, func(error))) (any, error) {
	x, err := c.binding()
	if err != nil {
		return nil, err
	}
	c.concerns("binding of '%s' to exchange '%s' by '%s'", x.Destination, x.Source, x.Key)
	return nil, broker.AwaitContext(c.Context(), func(done func(error)) { change(x, nil, done) })
}

func (definitions) bind(c *call) (any, error) { return c.changeBinding(c.b.Bind) }

func (definitions) unbind(c *call) (any, error) { return c.changeBinding(c.b.Unbind) }

func (definitions) listTenants(c *call) (any, error) {
	return broker.AwaitValueContext(c.Context(), func(done func([]apitypes.Tenant, error)) {
		c.b.Metadata.DescribeTenants(func(names []string, infos []metadata.TenantInfo) {
			list := []apitypes.Tenant{}
			for i, name := range names {
				list = append(list, apitypes.Tenant{Name: name, Description: infos[i].Description, Tags: infos[i].Tags, QueueType: infos[i].QueueType})
			}
			done(list, nil)
		})
	})
}

func (definitions) putTenant(c *call) (any, error) {
	t, err := decodeBody[apitypes.Tenant](c)
	if err != nil {
		return nil, err
	}
	if t.Name != "" && t.Name != c.name() {
		return nil, wrong("the body names another tenant, '%s'", t.Name)
	}
	t.Name = c.name()
	info := metadata.TenantInfo{Description: t.Description, Tags: t.Tags, QueueType: t.QueueType}
	created, err := broker.AwaitValueContext(c.Context(), func(done func(bool, error)) { c.b.Metadata.CreateTenant(t.Name, info, done) })
	c.existed = !created
	return t, err
}

func (d definitions) deleteTenant(c *call) (any, error) {
	err := broker.AwaitContext(c.Context(), func(done func(error)) { c.b.DeleteTenant(c.name(), done) })
	if s := d.node.AMQP(); err == nil && s != nil {
		s.EndVhost(c.name())
	}
	return nil, err
}

func (definitions) protectTenant(protected bool) handler {
	return func(c *call) (any, error) {
		return nil, broker.AwaitContext(c.Context(), func(done func(error)) { c.b.Metadata.ProtectTenant(c.name(), protected, done) })
	}
}

func (definitions) listUsers(c *call) (any, error) {
	list := []apitypes.User{}
	for _, u := range c.b.Metadata.Users() {
		out := apitypes.User{Name: u.Name, Tags: append([]string{}, u.Tags...), Permissions: []apitypes.Permission{}, Login: loginOf(u), Rules: len(c.b.Metadata.RulesOf(u.Name))}
		for i := range u.Permissions {
			p := &u.Permissions[i]
			tenant := p.Tenant
			if tenant == "" {
				tenant = metadata.DefaultTenant
			}
			out.Permissions = append(out.Permissions, apitypes.Permission{
				Tenant: tenant, Configure: p.Configure.String(), Write: p.Write.String(), Read: p.Read.String(),
			})
		}
		list = append(list, out)
	}
	return list, nil
}

func (definitions) putUser(c *call) (any, error) {
	n, err := decodeBody[apitypes.NewUser](c)
	if err != nil {
		return nil, err
	}
	spec := &metadata.UserSpec{Name: c.name(), KeepPassword: n.Password == nil, Tags: n.Tags, KeepTags: n.Tags == nil}
	if n.Password != nil {
		if spec.Password = *n.Password; spec.Password == "" {
			return nil, wrong("the password is empty")
		}
	}
	created, err := broker.AwaitValueContext(c.Context(), func(done func(bool, error)) { c.b.Metadata.PutUser(spec, done) })
	c.existed = !created
	return nil, err
}

func (d definitions) deleteUser(c *call) (any, error) {
	err := broker.AwaitContext(c.Context(), func(done func(error)) { c.b.Metadata.DeleteUser(c.name(), done) })
	if s := d.node.AMQP(); err == nil && s != nil {
		s.EndUser(c.name())
	}
	return nil, err
}

func (definitions) setPermission(c *call) (any, error) {
	p, err := decodeBody[apitypes.Permission](c)
	if err != nil {
		return nil, err
	}
	return nil, broker.AwaitContext(c.Context(), func(done func(error)) {
		c.b.Metadata.SetPermission(c.name(), c.tenant, p.Configure, p.Write, p.Read, done)
	})
}

func (definitions) clearPermission(c *call) (any, error) {
	return nil, broker.AwaitContext(c.Context(), func(done func(error)) { c.b.Metadata.ClearPermission(c.name(), c.tenant, done) })
}
