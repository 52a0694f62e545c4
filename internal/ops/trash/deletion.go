package trash

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/reach"
	"github.com/polylog-mq/polylog/internal/state/access"
)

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
		return apitypes.Deletion{}, ops.Errorf(ops.NotFound, "no topic, queue or stream '%s' in vhost '%s'", name, o.Tenant)
	}
	plan := apitypes.Deletion{Permanent: meta.WhyPermanent(t), Dependents: []apitypes.Dependent{}, DeletableAs: o.deletableAs(t)}
	if plan.Permanent == "" {
		plan.TrashMs = meta.TrashRetention().Milliseconds()
	}
	ctx, cancel := context.WithTimeout(ctx, ops.HealthCheckTime)
	defer cancel()
	routes, errRoutes := reach.Build(ctx, o.node)
	if errRoutes == nil {
		plan.Dependents = append(plan.Dependents, routes.Dependents(routes.Named(reach.Topic, o.Tenant, t.Name))...)
	}
	for _, j := range meta.Jobs().Jobs.All() {
		if t.Mirror.Phase.Closed() && uint64(j.ID) == t.Mirror.Job {
			plan.Dependents = append(plan.Dependents, apitypes.Dependent{
				Kind:   "mirror",
				Name:   j.Name,
				Effect: "copies it again, unless it is excluded",
			})
		}
	}
	for i := range plan.Dependents {
		if d := &plan.Dependents[i]; !o.maySee(d) {
			d.Name = ""
		}
	}
	groups, errGroups := o.groupsOf(ctx, t)
	for i := range groups {
		plan.Dependents = append(plan.Dependents, dependentGroup(&groups[i]))
	}
	var errCount error
	if q := o.broker.QueueOf(t.Partitions[0]); t.Definition != nil && !q.IsStream() {
		errCount = broker.AwaitContext(ctx, q.Recount)
		if errCount == nil {
			plan.Messages = q.Stats().Held()
		}
	}
	if err := errors.Join(errRoutes, errGroups, errCount); err != nil {
		plan.Incomplete = "a part of the cluster has not answered"
		if o.RequireMonitoring() == nil {
			plan.Incomplete = err.Error()
		}
	}
	return plan, nil
}

// deletableAs returns the types whose deletion accepts an object.
func (o *Operator) deletableAs(t *shard.Topic) (types []string) {
	if o.broker.Metadata.TopicByID(t.UUID) != nil {
		types = append(types, apitypes.TypeTopic)
	}
	if t.Definition != nil {
		types = append(types, apitypes.TypeQueue)
	}
	if ops.IsStream(t) {
		types = append(types, apitypes.TypeStream)
	}
	return types
}

// maySee reports whether the principal may learn the name of a dependent.
func (o *Operator) maySee(d *apitypes.Dependent) bool {
	on, visible := map[string]access.Type{
		"binding": access.Exchange, "subscription": access.Exchange, "dead-letter": access.Topic, "share-group": access.Group,
	}[d.Kind]
	return o.RequireMonitoring() == nil || visible && o.Authorize(access.Describe, on, d.Name) == nil
}

// groupsOf returns the visible groups that read an object, each with only its positions there. After an error
// some may be missing.
func (o *Operator) groupsOf(ctx context.Context, t *shard.Topic) (readers []ops.Group, _ error) {
	groups, silent, err := o.MeasureGroups(ctx)
	for _, g := range groups {
		g.Positions = slices.DeleteFunc(slices.Clone(g.Positions), func(p ops.Position) bool { return !slices.Contains(t.Partitions, p.Log) })
		g.SumPositions()
		if len(g.Positions) > 0 {
			readers = append(readers, g)
		}
	}
	if len(silent) > 0 {
		err = silent.Err()
	}
	return readers, err
}

// dependentGroup says what a group from groupsOf would lose with the object.
func dependentGroup(g *ops.Group) apitypes.Dependent {
	var left []string
	add := func(n int64, what string) {
		if n == 1 {
			left = append(left, "1 "+what)
		} else if n > 1 {
			left = append(left, fmt.Sprintf("%d %ss", n, what))
		}
	}
	unread := g.Lag
	if g.Kind == ops.Share { // only its lag includes the pending records
		unread -= g.Pending
	}
	add(unread, "unread record")
	if g.Compacted && unread > 0 {
		left[0] = "up to " + left[0]
	}
	add(g.Pending, "unacknowledged record")
	effect := "has no unread records there"
	if len(left) > 0 {
		effect = "still has " + strings.Join(left, " and ") + " there"
	}
	return apitypes.Dependent{Kind: "group", Name: g.Name, Effect: effect, Unread: unread, Pending: g.Pending}
}
