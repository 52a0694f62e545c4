package trash

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/topics"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/task"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// Trash lists the deleted objects of all vhosts that can be restored, the latest deletion first. It needs an
// administrator, like every operation on the trash: an object's rights go by its name, which another may have by now.
func (o *Operator) Trash(ctx context.Context) ([]apitypes.Trashed, error) {
	if err := o.RequireAdministrator(); err != nil {
		return nil, err
	}
	trashed := o.broker.Metadata.Trash()
	views, err := ops.FindSilent(ctx, o.broker).Views(ctx, o.broker, broker.PartitionsOf(slices.Values(trashed)))
	if err != nil {
		return nil, err
	}
	list := []apitypes.Trashed{}
	for _, t := range slices.Backward(trashed) {
		d := apitypes.Trashed{
			ID: uint64(t.ID), Tenant: t.Tenant, Name: t.Name, Type: ops.ObjectType(t), NameTaken: o.broker.Metadata.TopicOf(t.Tenant, t.Name) != nil,
			Deleted: time.UnixMilli(int64(t.Trash.At)).UTC(), Expires: time.UnixMilli(int64(t.Trash.Until)).UTC(),
		}
		for _, p := range t.Partitions {
			if v := views[p]; v != nil {
				d.Offsets, d.Bytes = d.Offsets+int64(v.High-v.Start), d.Bytes+v.Bytes
			} else {
				d.Unknown = true
			}
		}
		list = append(list, d)
	}
	return list, nil
}

// Entry is an object in the trash.
type Entry struct {
	ID           uint64
	Tenant, Name string
	topic        *shard.Topic
}

// Trashed returns an object in the trash by its id.
func (o *Operator) Trashed(id uint64) (*Entry, error) {
	if err := o.RequireAdministrator(); err != nil {
		return nil, err
	}
	if t := o.broker.Metadata.InTrash(record.TopicID(id)); t != nil {
		return &Entry{id, t.Tenant, t.Name, t}, nil
	}
	return nil, ops.Errorf(ops.NotFound, "nothing in the trash has the id %d: it may have been restored or erased", id)
}

// Erase permanently deletes an object that Trashed has returned.
func (o *Operator) Erase(ctx context.Context, e *Entry) error {
	return o.Administer(ctx, func(done func(error)) { o.broker.Metadata.Erase(shard.ClientOf(ctx), e.topic, done) })
}

// Restore takes an object that Trashed has returned out of the trash. It fails with Conflict if the name is taken,
// or if a consumer group is reading the object to be replaced.
func (o *Operator) Restore(ctx context.Context, e *Entry, how apitypes.Restore) (apitypes.Restored, error) {
	if err := o.RequireAdministrator(); err != nil {
		return apitypes.Restored{}, err
	}
	t := e.topic
	name, spec := cmp.Or(how.As, t.Name), metadata.RestoreSpec{Name: how.As, Replace: how.Replace, DryRun: how.DryRun}
	taken := o.broker.Metadata.TopicOf(t.Tenant, name)
	if taken != nil && how.Replace {
		if err := o.checkUnread(ctx, taken); err != nil {
			return apitypes.Restored{}, err
		}
	}
	ofExpiry := topics.For(o.Operator).ExpiryWarnings(ctx, t, name) // after the restore, an expired stream may be gone
	r, err := broker.AwaitValueContext(ctx, func(done func(metadata.Restored, error)) {
		o.broker.Metadata.Restore(shard.ClientOf(ctx), t, spec, done)
	})
	if errors.Is(err, broker.ErrTopicExists) && !how.Replace {
		err = ops.Errorf(ops.Conflict, "the name '%s' is in use: replace the object that has it, or restore this one under another name", name)
	}
	if err != nil {
		return apitypes.Restored{}, err
	}
	out := apitypes.Restored{
		Name:             name,
		Type:             ops.ObjectType(t),
		Replaced:         uint64(r.Replaced),
		Bindings:         r.Restored,
		LostBindings:     r.Lost,
		MissingExchanges: r.Missing,
		Warnings:         append(overdue(t, time.Now()), ofExpiry...),
	}
	if r.Replaced != 0 {
		out.Warnings = append(out.Warnings, o.replacementWarnings(ctx, taken)...)
	}
	if name == t.Name { // queries and connectors name their topics
		o.resumeAfterRestore(ctx, t, how, &out)
	}
	return out, nil
}

// replacementWarnings says what it means that an object loses its name to a restored one. The object is nil if it was
// created during the restore.
func (o *Operator) replacementWarnings(ctx context.Context, t *shard.Topic) (warnings []string) {
	if held, known := o.retained(ctx, t); held > 0 || !known {
		amount := "its messages"
		if known {
			amount = fmt.Sprintf("its messages (up to %d)", held)
		}
		warnings = append(warnings, "the replaced object takes "+amount+" with it, which no consumer gets and which are erased with it: "+
			"to keep them, restore it under another name")
	}
	if t == nil || ops.ObjectType(t) != apitypes.TypeQueue {
		warnings = append(warnings, "restart its Kafka clients: consumers without a group would skip or repeat records, and idempotent producers can fail")
	}
	return warnings
}

// retained returns the number of offsets in all partitions of a topic, which may be nil.
func (o *Operator) retained(ctx context.Context, t *shard.Topic) (offsets int64, known bool) {
	if t == nil {
		return 0, false
	}
	views, err := ops.FindSilent(ctx, o.broker).Views(ctx, o.broker, t.Partitions)
	for _, p := range t.Partitions {
		v := views[p]
		if err != nil || v == nil {
			return 0, false
		}
		offsets += int64(v.High - v.Start)
	}
	return offsets, true
}

// checkUnread fails while a consumer group has members that read a topic. They hold their offsets in memory, and would
// go on from them in the topic that takes its name, skipping that many of its records.
func (o *Operator) checkUnread(ctx context.Context, t *shard.Topic) error {
	groups, err := o.groupsOf(ctx, t)
	for i := range groups {
		if g := &groups[i]; g.Kind == ops.Kafka && len(g.Members) > 0 {
			return ops.Errorf(ops.Conflict, "the group '%s' is reading the new '%s', and would keep its offsets in the restored one: "+
				"stop its consumers first, or restore under another name", g.Name, t.Name)
		}
	}
	return err
}

// resumeAfterRestore lists the jobs that have failed because an object was in the trash, and resumes them on request.
func (o *Operator) resumeAfterRestore(ctx context.Context, t *shard.Topic, how apitypes.Restore, out *apitypes.Restored) {
	for _, j := range o.broker.Metadata.Jobs().Jobs.All() {
		if j.Tenant != shard.TenantKey(t.Tenant) || !job.FailedInTrash(j, t.Name) {
			continue
		}
		d, resumed := apitypes.Dependent{Kind: "connector", Name: j.Name}, how.Resume
		if j.Kind == task.KindName {
			d.Kind = "query"
		}
		if resumed && !how.DryRun {
			_, err := broker.AwaitValueContext(ctx, func(done func(*job.Job, error)) {
				o.broker.Metadata.ChangeJob(shard.ClientOf(ctx), &jobstate.SetPaused{ID: j.ID}, done)
			})
			resumed = err == nil
			if !resumed {
				out.Warnings = append(out.Warnings, fmt.Sprintf("%s was not resumed: %v", d, err))
			}
		}
		if resumed {
			out.Resumed = append(out.Resumed, d)
		} else {
			out.Failed = append(out.Failed, d)
		}
	}
}

// overdue warns if an object is old enough to have records that expire as soon as it is restored.
func overdue(t *shard.Topic, now time.Time) []string {
	limit, setting := int64(-1), ""
	lower := func(applies bool, ms int64, name string) {
		if applies && ms >= 0 && (limit < 0 || ms < limit) {
			limit, setting = ms, name
		}
	}
	lower(t.Settings.Delete, t.Settings.RetentionMs, "retention")
	if s, err := lease.DecodeSettings([]byte(t.Settings.Lease)); err == nil {
		lower(true, s.MessageTTL, "message TTL")
		lower(s.Age > 0, s.Age, "retention")
	}
	if limit < 0 || now.UnixMilli()-t.Created <= limit {
		return nil
	}
	return []string{fmt.Sprintf("messages from before %s are past the %s, and expire after the restore",
		time.UnixMilli(now.UnixMilli()-limit).UTC().Format(time.RFC3339), setting)}
}
