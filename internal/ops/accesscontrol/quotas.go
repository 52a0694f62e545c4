package accesscontrol

import (
	"context"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Quotas returns the quotas of Kafka clients, in a stable order.
func (o *Operator) Quotas() ([]apitypes.Quota, error) {
	if err := o.RequireAdministrator(); err != nil {
		return nil, err
	}
	list := []apitypes.Quota{}
	for _, q := range o.broker.Metadata.UserSnapshot().Quotas() {
		out := apitypes.Quota{Entity: apitypes.QuotaEntity{}, Limits: map[string]float64{}}
		for _, s := range q.For {
			out.Entity[s.Kind] = s.Name
		}
		for _, l := range q.Limits {
			out.Limits[l.Name] = l.Value
		}
		list = append(list, out)
	}
	return list, nil
}

// ChangeQuota sets and removes limits of a quota, all or none. A quota exists while it has a limit.
func (o *Operator) ChangeQuota(ctx context.Context, c apitypes.QuotaChange) error {
	var changes []access.LimitChange
	for _, name := range c.Remove {
		changes = append(changes, access.LimitChange{Name: name, Remove: true})
	}
	for _, name := range slices.Sorted(maps.Keys(c.Set)) {
		changes = append(changes, access.LimitChange{Name: name, Value: c.Set[name]})
	}
	if len(changes) == 0 {
		return ops.Errorf(ops.Invalid, "no limit is given for the quota")
	}
	subjects := quotaSubjects(c.Entity)
	if err := access.CheckQuota(subjects, changes); err != nil {
		return ops.Errorf(ops.Invalid, "%w", err)
	}
	ops.SetAuditTarget(ctx, "quota of %s: %+v", c.Entity, changes)
	return o.Administer(ctx, func(done func(error)) { o.broker.Metadata.ChangeQuota(shard.ClientOf(ctx), subjects, changes, done) })
}

// DeleteQuota removes all limits of an entity.
func (o *Operator) DeleteQuota(ctx context.Context, entity apitypes.QuotaEntity) error {
	if err := o.RequireAdministrator(); err != nil {
		return err
	}
	q := o.broker.Metadata.UserSnapshot().Quota(quotaSubjects(entity)...)
	if q == nil {
		return ops.Errorf(ops.NotFound, "there is no quota for '%s'", entity)
	}
	change := apitypes.QuotaChange{Entity: entity}
	for _, l := range q.Limits {
		change.Remove = append(change.Remove, l.Name)
	}
	return o.ChangeQuota(ctx, change)
}

// quotaSubjects converts an entity to subjects, which are ordered by kind.
func quotaSubjects(entity apitypes.QuotaEntity) (subjects []access.Subject) {
	for _, kind := range slices.Sorted(maps.Keys(entity)) {
		subjects = append(subjects, access.Subject{Kind: kind, Name: entity[kind], Default: entity[kind] == ""})
	}
	return subjects
}
