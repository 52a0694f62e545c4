package definitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/lib/textfile"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/state/parameter"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// remarks are the top-level fields that describe the export itself.
var remarks = []string{
	"rabbit_version", "rabbitmq_version", "product_name", "product_version", "rabbitmq_definition_format", "explanation",
	"original_cluster_name", "original_vhost_name", "metadata", "description", "limits", "default_queue_type",
}

// exportedByRabbitMQ reports whether a file's remarks are those of RabbitMQ. Polylog's exports have
// its versions too.
func exportedByRabbitMQ(f File) bool {
	return (f["rabbit_version"] != nil || f["rabbitmq_version"] != nil) && string(f["product_name"]) != strconv.Quote(productName)
}

// called describes a definition in messages.
func called(noun, name, vhost string) string {
	return fmt.Sprintf("%s '%s' in vhost '%s'", noun, name, vhost)
}

func (u *User) definition(im *importing) definition {
	what := "user '" + u.Name + "'"
	return definition{what, func(ctx context.Context) error {
		err := u.load(ctx, im.to)
		if !errors.Is(err, broker.ErrInvalidUser) || u.Hash == "" {
			return err
		}
		// Polylog cannot use this password hash. Create the user anyway, so that the user's
		// permissions are kept.
		spec := &metadata.UserSpec{Name: u.Name, Tags: TagList(u.Tags), KeepPassword: im.broker.Metadata.User(u.Name) != nil}
		if _, failed := im.to.PutUser(ctx, spec); failed != nil {
			return failed
		}
		im.note(what, importWarning{fmt.Errorf("nobody can log in with its password, set another one: %w", err)})
		return nil
	}}
}

func (v *Vhost) definition(im *importing) definition {
	return definition{"vhost '" + v.Name + "'", func(ctx context.Context) error {
		if err := im.putVhost(ctx, v); err != nil {
			return err
		}
		protected, said := v.Metadata[parameter.Protected].(bool)
		if !said || protected == im.broker.Metadata.TenantProtected(v.Name) {
			return nil
		}
		return im.to.ProtectVhost(ctx, v.Name, protected)
	}}
}

// putVhost creates a vhost, or updates its metadata.
func (im *importing) putVhost(ctx context.Context, v *Vhost) error {
	info := v.info()
	if im.vhosts == nil {
		im.vhosts = Vhosts(im.broker)
	}
	if old, ok := im.vhosts[v.Name]; ok { // omitted fields keep their values
		was := old.info()
		info = metadata.TenantInfo{
			Description: cmp.Or(info.Description, was.Description),
			Tags:        cmp.Or(info.Tags, was.Tags),
			QueueType:   cmp.Or(info.QueueType, was.QueueType),
		}
		if info == was {
			return nil
		}
	}
	_, err := im.to.PutVhost(ctx, v.Name, info, im.user)
	return err
}

func (p *Permission) definition(im *importing) definition {
	return definition{called("permission of user", p.User, p.Vhost), func(ctx context.Context) error {
		return im.to.SetPermission(ctx, p.User, apitypes.Permission{Tenant: p.Vhost, Configure: p.Configure, Write: p.Write, Read: p.Read})
	}}
}

func (p *TopicPermission) definition(im *importing) definition {
	return definition{called("topic permission of user", p.User, p.Vhost), func(ctx context.Context) error {
		return im.to.SetTopicPermission(ctx, p.User, p.Vhost, p.Exchange, p.Write, p.Read)
	}}
}

func (p *Policy) definition(im *importing) definition {
	p.Vhost = im.home(p.Vhost)
	d := im.policy(p, false)
	return definition{d.what, func(ctx context.Context) error {
		err := d.make(ctx)
		if err == nil {
			im.trust(p.Vhost, p.referrer())
		}
		return err
	}}
}

// policy imports a policy without its unsupported settings.
func (im *importing) policy(p *Policy, operator bool) definition {
	what := called("policy", p.Name, p.Vhost)
	if operator {
		what = "operator " + what
	}
	return definition{what, func(ctx context.Context) error {
		if im.hasPolicy(p, operator) {
			return nil
		}
		err := p.put(ctx, im.to, operator)
		unknown, ok := errors.AsType[*broker.UnknownSettingsError](err)
		if !ok {
			return err
		}
		for _, name := range unknown.Names {
			delete(p.Definition, name)
		}
		if len(p.Definition) == 0 {
			return importWarning{err}
		}
		im.note(what, importWarning{err})
		if im.plan != nil && im.hasPolicy(p, operator) {
			return nil
		}
		return p.put(ctx, im.to, operator)
	}}
}

// policyID names a policy.
type policyID struct {
	vhost, name string
	operator    bool
}

// hasPolicy reports whether an identical policy existed before the import.
func (im *importing) hasPolicy(p *Policy, operator bool) bool {
	if im.policies == nil {
		im.policies = map[policyID]Policy{}
		vhosts := slices.Collect(im.broker.Metadata.Tenants())
		for _, operator := range []bool{false, true} {
			for _, old := range Policies(im.broker, vhosts, operator) {
				im.policies[policyID{old.Vhost, old.Name, operator}] = old
			}
		}
	}
	old, ok := im.policies[policyID{p.Vhost, p.Name, operator}]
	definition, err := field.FromJSON(p.Definition)
	return ok && err == nil && old.Pattern == p.Pattern && old.ApplyTo == cmp.Or(p.ApplyTo, "all") &&
		old.Priority == p.Priority && old.Author == p.Author &&
		text(old.Definition) == text(ObjectOf(ops.StoredPolicy(definition, operator)))
}

// kept converts a conflict with an existing object into a warning. The object is unchanged.
func kept(err error) error {
	if errors.Is(err, broker.ErrNotEquivalent) {
		return importWarning{fmt.Errorf("it exists and stays as it is: %w", err)}
	}
	return err
}

func (x *Exchange) spec() (*metadata.ExchangeSpec, error) {
	args, err := field.FromJSON(x.Arguments)
	return &metadata.ExchangeSpec{
		Tenant: x.Vhost, Name: x.Name, Type: x.Type, Durable: bool(x.Durable), AutoDelete: bool(x.AutoDelete), Internal: bool(x.Internal),
		Arguments: route.Table(args),
	}, err
}

func (x *Exchange) definition(im *importing) definition {
	x.Vhost = im.home(x.Vhost)
	return definition{called("exchange", x.Name, x.Vhost), func(ctx context.Context) error {
		spec, err := x.spec()
		if err != nil {
			return err
		}
		spec.Trusts = im.trusts
		if im.broker.Metadata.Exchange(x.Vhost, x.Name) == nil {
			im.trust(x.Vhost, x.referrer()) // first, since its alternate exchange may be imported concurrently
		}
		_, err = im.to.DeclareExchange(ctx, spec)
		if spec.Arguments.SNSAttributes() != nil {
			return pass(im.topicResult(x.Vhost, x.Name, err), broker.ErrReserved)
		}
		return pass(kept(err), broker.ErrReserved)
	}}
}

func (x *exportedQueue) definition(im *importing) definition {
	x.Vhost = im.home(x.Vhost)
	return definition{called("queue", x.Name, x.Vhost), func(ctx context.Context) error {
		if strings.HasPrefix(x.Name, "amq.") {
			return importWarning{errors.New("its name was generated by the server, so no client would use it again")}
		}
		err := im.creating(x.Vhost, x.Name, func() error { return x.declare(ctx, im.to) })
		if err == nil {
			im.warnOfFIFOName(&x.Queue)
		}
		return pass(err, broker.ErrLocked)
	}}
}

func (x *Binding) binding() (*metadata.Binding, error) {
	args, err := field.FromJSON(x.Arguments)
	if err == nil && x.Kind != "queue" && x.Kind != "exchange" {
		err = fmt.Errorf("destination_type is queue or exchange, not '%s'", x.Kind)
	}
	return &metadata.Binding{
		Tenant: x.Vhost, Source: x.Source, Destination: x.Destination, ToExchange: x.Kind == "exchange", Key: x.Key, Arguments: route.Table(args),
		Author: x.Author, ByName: x.ByName,
	}, err
}

func (x *Binding) definition(im *importing) definition {
	x.Vhost = im.home(x.Vhost)
	what := fmt.Sprintf("binding of %s '%s' to exchange '%s' in vhost '%s'", x.Kind, x.Destination, x.Source, x.Vhost)
	return definition{what, func(ctx context.Context) error {
		binding, err := x.binding()
		if err != nil {
			return err
		}
		if x.binds(func(exchange objectID) bool { _, refused := im.refusedTopics.Load(exchange); return refused }) {
			return errors.New("its SNS topic could not be imported")
		}
		err = im.to.ImportBinding(ctx, binding)
		if !im.strictBindings || x.mayDangle(im.fromRabbitMQ, err) {
			err = pass(err, broker.ErrUnknownQueue, broker.ErrUnknownExchange)
		}
		return pass(kept(err), broker.ErrReserved, broker.ErrLocked)
	}}
}

// mayDangle reports whether a correct file can have the binding without the object that err misses.
// RabbitMQ exports the bindings of its clients' exclusive queues, but not those queues. No file defines
// a name that begins with "amq.": a generated queue, or the exchange of a plugin.
func (x *Binding) mayDangle(fromRabbitMQ bool, err error) bool {
	reserved := func(name string) bool { return strings.HasPrefix(name, "amq.") }
	if errors.Is(err, broker.ErrUnknownQueue) {
		return fromRabbitMQ || reserved(x.Destination)
	}
	return reserved(x.Source) || reserved(x.Destination)
}

func (p *parameterInfo) definition(im *importing) definition {
	p.Vhost = im.home(p.Vhost)
	if operators := p.Component == componentOperatorPolicy; operators || p.Component == componentPolicy {
		policy := Policy{}
		if err := textfile.UnmarshalJSON(p.Value, &policy); err != nil {
			return definition{called(p.Component, p.Name, p.Vhost), func(context.Context) error { return err }}
		}
		policy.Vhost, policy.Name = p.Vhost, p.Name
		return im.policy(&policy, operators)
	}
	return definition{called(p.Component, p.Name, p.Vhost), func(ctx context.Context) error {
		if slices.Contains(bookkeeping, p.Component) {
			return nil
		}
		if _, err := (*ops.Parameter)(p).Check(); err != nil {
			if im.skip {
				err = importWarning{err}
			}
			return err
		}
		_, err := im.to.PutParameter(ctx, (*ops.Parameter)(p))
		return err
	}}
}

// bookkeeping lists the parameter components in which RabbitMQ stores internal state.
var bookkeeping = []string{"exchange-delete-in-progress", "imported_definition_hash_value"}

func (g *GlobalParameter) definition(im *importing) definition {
	return definition{"global parameter '" + g.Name + "'", func(ctx context.Context) error {
		if g.Name == ClusterIDParameter { // the exporting cluster's id
			return nil
		}
		_, err := im.to.PutGlobalParameter(ctx, g.Name, g.Value)
		return err
	}}
}
