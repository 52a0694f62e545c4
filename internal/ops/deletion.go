package ops

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/reach"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// deleter returns the client of a deletion. Applications use RabbitMQ's API too, so there only an old object goes
// to the trash.
func (o *Operator) deleter(ctx context.Context, permanent bool) shard.Client {
	how := metadata.TrashAlways
	if permanent {
		how = metadata.Permanent
	} else if o.viaManagement() {
		how = metadata.TrashIfOld
	}
	return o.broker.DeletingClient(shard.ClientOf(ctx), o.Who, how)
}

// object returns a topic, queue or stream by its own name or its Kafka name, or nil.
func (o *Operator) object(name string) *shard.Topic {
	t := o.broker.Metadata.TopicOf(o.Tenant, name)
	if t == nil && o.Tenant == metadata.DefaultTenant {
		if seen := o.broker.Metadata.Topic(name); seen != nil {
			return o.broker.Jobs.Topic(seen.ID)
		}
	}
	return t
}

// PlanDeletion says what deleting a topic, queue or stream would do, and changes nothing. It needs the right to
// delete it. The mirrors of other clusters that copy the object are not known here.
func (o *Operator) PlanDeletion(ctx context.Context, name string) (apitypes.Deletion, error) {
	if err := o.Authorize(access.Delete, access.Topic, name); err != nil {
		return apitypes.Deletion{}, err
	}
	t, meta := o.object(name), o.broker.Metadata
	if t == nil {
		return apitypes.Deletion{}, Errorf(NotFound, "no topic, queue or stream '%s' in vhost '%s'", name, o.Tenant)
	}
	plan := apitypes.Deletion{Permanent: meta.WhyPermanent(t), Dependents: []apitypes.Dependent{}}
	if plan.Permanent == "" {
		plan.TrashMs = meta.TrashRetention().Milliseconds()
	}
	ctx, cancel := context.WithTimeout(ctx, CheckupTime)
	defer cancel()
	routes, errRoutes := reach.Build(ctx, o.node)
	if errRoutes == nil {
		plan.Dependents = append(plan.Dependents, routes.Dependents(routes.Named(reach.Topic, o.Tenant, t.Name))...)
	}
	for _, j := range meta.Jobs().Jobs.All() {
		if t.Mirror.Phase.Closed() && uint64(j.ID) == t.Mirror.Job {
			plan.Dependents = append(plan.Dependents, apitypes.Dependent{Kind: "mirror", Name: j.Name, Effect: "copies it again, unless it is excluded"})
		}
	}
	for i := range plan.Dependents {
		if d := &plan.Dependents[i]; !o.maySee(d) {
			d.Name = ""
		}
	}
	groups, errGroups := o.Groups(ctx)
	for i := range groups {
		if g := &groups[i]; reads(g, t) {
			plan.Dependents = append(plan.Dependents, apitypes.Dependent{Kind: "group", Name: g.Name, Effect: "has nothing to read there"})
		}
	}
	var errCount error
	if q := o.broker.QueueOf(t.Partitions[0]); t.Definition != nil && !q.IsStream() {
		if errCount = broker.AwaitContext(ctx, q.Recount); errCount == nil {
			plan.Messages = q.Stats().Held()
		}
	}
	if err := errors.Join(errRoutes, errGroups, errCount); err != nil {
		if plan.Incomplete = "a part of the cluster has not answered"; o.RequireMonitoring() == nil {
			plan.Incomplete = err.Error()
		}
	}
	return plan, nil
}

// maySee reports whether the principal may learn the name of a dependent.
func (o *Operator) maySee(d *apitypes.Dependent) bool {
	on, visible := map[string]access.Type{
		"binding": access.Exchange, "subscription": access.Exchange, "dead-letter": access.Topic, "share-group": access.Group,
	}[d.Kind]
	return o.RequireMonitoring() == nil || visible && o.Authorize(access.Describe, on, d.Name) == nil
}

// reads reports whether a group has a position in an object.
func reads(g *apitypes.Group, t *shard.Topic) bool {
	return g.Stream == t.Name || slices.ContainsFunc(g.Partitions, func(p apitypes.GroupPartition) bool {
		return p.Topic == t.Name || p.Topic == cmp.Or(t.Spelled, t).Name
	})
}
