package sql

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/task"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// caller is a principal in a tenant. A stream or table has no rights of its own: those on its topic apply.
type caller struct {
	engine *Engine
	who    access.Principal
	// tenant is "" for the default tenant.
	tenant string
}

// enter checks that the principal may use the tenant, and that the tenant exists.
func (c *caller) enter() (err error) {
	b := c.engine.broker
	_, unknown := b.Lookup(func() bool {
		users := b.Metadata.AccessSnapshot()
		err = c.authorizeAdmin()
		switch {
		case err != nil && c.who.Name == "":
		case err != nil && (!users.IsCurrent(c.who) || !users.MayConnect(c.who.Name, c.tenant)):
			err = fmt.Errorf("%w: %s has no permissions in vhost '%s'", access.ErrDenied, c.who, route.TenantName(c.tenant))
		case !b.Metadata.Tenant(c.tenant):
			err = fmt.Errorf("%w: '%s'", broker.ErrUnknownTenant, c.tenant)
		default:
			err = nil
		}
		return err == nil
	})
	if unknown != nil {
		return unknown
	}
	return err
}

func (c *caller) authorizeAdmin() error {
	return c.engine.broker.Authorize(c.who, access.Admin, access.Resource{Type: access.Cluster})
}

// authorize checks a right on a topic, under all of the topic's names.
func (c *caller) authorize(a access.Action, topic string) error {
	return job.Authorize(c.engine.broker, c.who, job.Right{
		Action:   a,
		Resource: access.Resource{Tenant: c.tenant, Type: access.Topic, Name: topic},
	})
}

// authorizeCreate also accepts Kafka's right to create any topic, unless a rule denies this one.
// An administrator has that right only to manage the cluster, so it does not count here.
func (c *caller) authorizeCreate(topic string) error {
	b, err := c.engine.broker, c.authorize(access.Create, topic)
	if err != nil && c.tenant == "" && c.authorizeAdmin() != nil &&
		b.Authorize(c.who, access.Create, access.Resource{Type: access.Cluster}) == nil &&
		!b.Metadata.Denies(c.who, access.Create, access.Resource{Type: access.Topic, Name: topic}) {
		return nil
	}
	return err
}

// authorizePlan checks the rights that the owner of a persistent query needs.
func (c *caller) authorizePlan(p *plan.Plan) error {
	for _, right := range task.Rights(c.tenant, p) {
		if err := c.authorize(right.Action, right.Resource.Name); err != nil {
			return err
		}
	}
	return nil
}

// authorizeDescribe lets an administrator see everything, as in the other APIs for operators.
func (c *caller) authorizeDescribe(topic string) error {
	if err := c.authorize(access.Describe, topic); err != nil && c.authorizeAdmin() != nil {
		return err
	}
	return nil
}

func (c *caller) describes(topic string) bool { return c.authorizeDescribe(topic) == nil }

// owns reports whether the principal is an administrator, or the owner with the given name. What
// an anonymous client or a deleted user has created belongs only to administrators.
func (c *caller) owns(owner string, deleted bool) bool {
	return owner != "" && owner == c.who.Name && !deleted || c.authorizeAdmin() == nil
}

// authorizeChange refuses to change an object that the principal does not own.
func (c *caller) authorizeChange(what, name, owner string, deleted bool) error {
	switch {
	case c.owns(owner, deleted):
		return nil
	case owner == "" || deleted:
		return fmt.Errorf("%w: only an administrator can change the %s %s", access.ErrDenied, what, syntax.FormatName(name))
	}
	return fmt.Errorf("%w: only its owner '%s' or an administrator can change the %s %s",
		access.ErrDenied, owner, what, syntax.FormatName(name))
}

func (c *caller) authorizeRelationChange(r *storedRelation) error {
	return c.authorizeChange(r.Kind.String(), r.Name, r.Owner, r.OwnerDeleted)
}

func (c *caller) authorizeQueryChange(q *storedQuery) error {
	return c.authorizeChange("query", q.Name, q.Owner.Name, q.Owner.Deleted)
}

// seesQuery reports whether the principal owns a query, or may describe all that it reads and writes.
func (c *caller) seesQuery(q *storedQuery) bool {
	return c.owns(q.Owner.Name, q.Owner.Deleted) || q.spec.Plan != nil &&
		!slices.ContainsFunc(q.spec.Plan.Sources(), func(s *plan.Source) bool { return !c.describes(s.Topic) }) &&
		!slices.ContainsFunc(q.spec.Plan.Targets(), func(topic string) bool { return !c.describes(topic) })
}

// seesRelation reports whether r is a stream or table that the principal may describe.
func (c *caller) seesRelation(r *storedRelation) bool {
	return r.declared != nil && c.describes(r.declared.Topic)
}
