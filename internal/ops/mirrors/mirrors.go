package mirrors

import (
	"cmp"
	"context"
	"errors"
	"regexp"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/schemas"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

var mirrorName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,99}$`)

// Operator performs the operations on mirrors. The embedded Operator supplies the principal and the
// vhost, and decides every permission.
type Operator struct {
	*ops.Operator
	node   ops.Node
	broker *broker.Broker
}

// For returns an Operator that acts as o does. It is cheap.
func For(o *ops.Operator) *Operator { return &Operator{o, o.Node(), o.Node().Broker()} }

// CreateMirror checks a mirror's source, and creates or replaces the mirror. It needs an
// administrator, who becomes the mirror's owner.
func (o *Operator) CreateMirror(ctx context.Context, name string, m *apitypes.NewMirror) (*apitypes.MirrorPlan, error) {
	old, err := o.findMirror(name)
	switch {
	case err != nil && (m.Replace || ops.KindOf(err) != ops.NotFound):
		return nil, err
	case err == nil && !m.Replace:
		return nil, ops.Errorf(ops.Conflict, "the mirror '%s' exists; --replace changes its definition", name)
	case !mirrorName.MatchString(name):
		return nil, ops.Errorf(ops.Invalid, "a mirror's name has 1 to 100 letters, digits, dots, hyphens and underscores, and starts with a letter or digit")
	}
	spec := mirrorSpec(m)
	spec.MarkReferences()
	if err := spec.Check(); err != nil {
		return nil, ops.Errorf(ops.Invalid, "%w", err)
	}
	if old != nil {
		if err := spec.Succeed(old); err != nil {
			return nil, ops.Errorf(ops.Conflict, "%w", err)
		}
	}
	plan, err := o.node.Mirrors().Plan(ctx, spec, old)
	if err != nil {
		return nil, ops.Errorf(ops.Invalid, "the mirror '%s' cannot copy from its source: %w", name, err)
	}
	spec.Source.Cluster = plan.Cluster
	switch owner := metadata.OwnerOf(o.Who); {
	case m.DryRun:
	case old == nil:
		create := mirror.Define(o.broker, name, owner, spec)
		if err := o.node.Jobs().Admit(ctx, &create.Job); err != nil {
			return nil, ops.Errorf(ops.Conflict, "%w", err)
		}
		err = o.changeMirror(ctx, create)
	default:
		err = o.changeMirror(ctx, &jobstate.SetOwner{ID: old.ID, Owner: owner})
		if err == nil {
			err = o.changeMirror(ctx, &jobstate.Replace{ID: old.ID, Spec: spec.Encode()})
		}
	}
	out := &apitypes.MirrorPlan{
		Topics: []apitypes.PlannedTopic{}, Skipped: SkippedTopics(plan.Skipped),
		Groups: plan.Groups, ACLs: plan.Rules, HeldBack: plan.HeldBack, Subjects: plan.Subjects, Warnings: plan.Warnings,
	}
	for _, t := range plan.Topics {
		out.Topics = append(out.Topics, apitypes.PlannedTopic(t))
	}
	return out, err
}

func mirrorSpec(m *apitypes.NewMirror) *mirror.Spec {
	spec := &mirror.Spec{
		Source: source.Address{Servers: m.From, TLS: (*source.TLS)(m.TLS), Mechanism: m.Mechanism, User: m.User, Password: m.Password},
		Topics: cmp.Or(m.Topics, ".*"), Groups: m.Groups, FillGroups: m.FillGroups, ACLs: m.ACLs, ACLUsers: m.ACLUsers,
		RetentionMs: m.RetentionMs, BytesPerSecond: m.BytesPerSecond, IntervalMs: m.IntervalMs,
	}
	if r := m.Registry; r != nil {
		spec.Registry = &schemas.Address{URL: r.URL, TLS: (*source.TLS)(r.TLS), User: r.User, Password: r.Password}
	}
	return spec
}

// changeMirror proposes a command about a mirror's job.
func (o *Operator) changeMirror(ctx context.Context, cmd jobstate.Command) error {
	_, err := broker.AwaitValueContext(ctx, func(done func(*job.Job, error)) { o.broker.Metadata.ChangeJob(shard.ClientOf(ctx), cmd, done) })
	switch {
	case errors.Is(err, jobstate.ErrExists), errors.Is(err, jobstate.ErrTooMany):
		return ops.Errorf(ops.Conflict, "%w", err)
	case errors.Is(err, jobstate.ErrUnknown):
		return ops.Errorf(ops.NotFound, "the mirror was deleted meanwhile")
	}
	return err
}

// findMirror returns a mirror's current definition to an administrator.
func (o *Operator) findMirror(name string) (*job.Job, error) {
	if err := o.RequireAdministrator(); err != nil {
		return nil, err
	}
	return o.mirrorJob(name)
}

// mirrorJob is findMirror without a permission check.
func (o *Operator) mirrorJob(name string) (*job.Job, error) {
	if err := o.broker.Metadata.AwaitDefinitions(); err != nil {
		return nil, err
	}
	if j := o.broker.Metadata.Jobs().Jobs.Named("", mirror.KindName, name); j != nil {
		return j, nil
	}
	return nil, ops.Errorf(ops.NotFound, "no mirror '%s'", name)
}

// Mirror returns the status of a mirror. It needs the role Monitoring.
func (o *Operator) Mirror(ctx context.Context, name string) (*apitypes.Mirror, error) {
	if err := o.RequireMonitoring(); err != nil {
		return nil, err
	}
	j, err := o.mirrorJob(name)
	if err != nil {
		return nil, err
	}
	s, err := MirrorStatus(ctx, o.node, j)
	if err != nil {
		return nil, err
	}
	return DescribeMirror(ctx, o.node, s), nil
}

func (o *Operator) mirrorStatus(ctx context.Context, name string) (*mirror.Status, error) {
	j, err := o.findMirror(name)
	if err != nil {
		return nil, err
	}
	return MirrorStatus(ctx, o.node, j)
}

// Mirrors returns the status of all mirrors. It needs the role Monitoring.
func (o *Operator) Mirrors(ctx context.Context) ([]*apitypes.Mirror, error) {
	if err := o.RequireMonitoring(); err != nil {
		return nil, err
	}
	return DescribeMirrors(ctx, o.node)
}

// MirrorJobs returns the id of a mirror's source, and the inactive jobs from there. It needs an administrator.
func (o *Operator) MirrorJobs(name string) (source string, _ []*InactiveJob, _ error) {
	j, err := o.findMirror(name)
	if err != nil {
		return "", nil, err
	}
	spec, err := mirror.SpecOf(j)
	if err != nil {
		return "", nil, err
	}
	return spec.Source.Cluster, InactiveJobsFrom(o.broker, spec.Source.Cluster), nil
}
