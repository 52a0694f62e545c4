package ops

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/schemas"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

var mirrorName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,99}$`)

// CreateMirror checks a mirror's source, and creates or replaces the mirror. It needs an
// administrator, who becomes the mirror's owner.
func (o *Operator) CreateMirror(ctx context.Context, name string, m *apitypes.NewMirror) (*apitypes.MirrorPlan, error) {
	old, err := o.findMirror(name)
	switch {
	case err != nil && (m.Replace || KindOf(err) != NotFound):
		return nil, err
	case err == nil && !m.Replace:
		return nil, Errorf(Conflict, "the mirror '%s' exists; --replace changes its definition", name)
	case !mirrorName.MatchString(name):
		return nil, Errorf(Invalid, "a mirror's name has 1 to 100 letters, digits, dots, hyphens and underscores, and starts with a letter or digit")
	}
	spec := mirrorSpec(m)
	spec.MarkReferences()
	if err := spec.Check(); err != nil {
		return nil, Errorf(Invalid, "%w", err)
	}
	if old != nil {
		if err := spec.Succeed(old); err != nil {
			return nil, Errorf(Conflict, "%w", err)
		}
	}
	plan, err := o.node.Mirrors().Plan(ctx, spec, old)
	if err != nil {
		return nil, Errorf(Invalid, "the mirror '%s' cannot copy from its source: %w", name, err)
	}
	spec.Source.Cluster = plan.Cluster
	switch owner := metadata.OwnerOf(o.Who); {
	case m.DryRun:
	case old == nil:
		create := mirror.Define(o.broker, name, owner, spec)
		if err := o.node.Jobs().Admit(ctx, &create.Job); err != nil {
			return nil, Errorf(Conflict, "%w", err)
		}
		err = o.changeMirror(ctx, create)
	default:
		if err = o.changeMirror(ctx, &jobstate.SetOwner{ID: old.ID, Owner: owner}); err == nil {
			err = o.changeMirror(ctx, &jobstate.Replace{ID: old.ID, Spec: spec.Encode()})
		}
	}
	out := &apitypes.MirrorPlan{
		Topics: []apitypes.PlannedTopic{}, Skipped: skippedTopics(plan.Skipped),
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

func skippedTopics(all []mirror.Skipped) (out []apitypes.SkippedTopic) {
	for _, s := range all {
		out = append(out, apitypes.SkippedTopic(s))
	}
	return out
}

// changeMirror proposes a command about a mirror's job.
func (o *Operator) changeMirror(ctx context.Context, cmd jobstate.Command) error {
	_, err := broker.AwaitValueContext(ctx, func(done func(*job.Job, error)) { o.broker.Metadata.ChangeJob(shard.ClientOf(ctx), cmd, done) })
	switch {
	case errors.Is(err, jobstate.ErrExists), errors.Is(err, jobstate.ErrTooMany):
		return Errorf(Conflict, "%w", err)
	case errors.Is(err, jobstate.ErrUnknown):
		return Errorf(NotFound, "the mirror was deleted meanwhile")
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
	return nil, Errorf(NotFound, "no mirror '%s'", name)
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
	s, err := mirrorStatus(ctx, o.node, j)
	if err != nil {
		return nil, err
	}
	return describeMirror(ctx, o.node, s), nil
}

func (o *Operator) mirrorStatus(ctx context.Context, name string) (*mirror.Status, error) {
	j, err := o.findMirror(name)
	if err != nil {
		return nil, err
	}
	return mirrorStatus(ctx, o.node, j)
}

func mirrorStatus(ctx context.Context, n Node, j *job.Job) (*mirror.Status, error) {
	tasks, err := broker.AwaitValueContext(ctx, func(done func(*job.Status, error)) { n.Jobs().Status(j.ID, done) })
	if errors.Is(err, jobstate.ErrUnknown) {
		return nil, Errorf(NotFound, "no mirror '%s'", j.Name)
	}
	if err != nil {
		return nil, err
	}
	return mirror.StatusOf(n.Broker(), tasks, time.Now())
}

// Mirrors returns the status of all mirrors. It needs the role Monitoring.
func (o *Operator) Mirrors(ctx context.Context) ([]*apitypes.Mirror, error) {
	if err := o.RequireMonitoring(); err != nil {
		return nil, err
	}
	return DescribeMirrors(ctx, o.node)
}

// DescribeMirrors returns the status of all mirrors, oldest first. The node must be serving.
func DescribeMirrors(ctx context.Context, n Node) ([]*apitypes.Mirror, error) {
	all := []*apitypes.Mirror{}
	for _, j := range n.Broker().Metadata.Jobs().Jobs.All() {
		if j.Kind != mirror.KindName {
			continue
		}
		if s, err := mirrorStatus(ctx, n, j); err == nil {
			all = append(all, describeMirror(ctx, n, s))
		} else if KindOf(err) != NotFound {
			return nil, err
		}
	}
	return all, nil
}

func describeMirror(ctx context.Context, n Node, s *mirror.Status) *apitypes.Mirror {
	spec, usage := s.Spec, n.Jobs().Usage(ctx, s.Job.ID)[0]
	m := &apitypes.Mirror{
		Name: s.Job.Name, State: s.Job.State.String(), From: spec.Source.Servers, TLS: spec.Source.TLS != nil, User: spec.Source.User,
		Settings: apitypes.MirrorSettings{
			Topics: spec.Topics, Groups: spec.Groups, FillGroups: spec.FillGroups, ACLs: spec.ACLs, ACLUsers: spec.ACLUsers,
			RetentionMs: spec.RetentionMs, BytesPerSecond: spec.BytesPerSecond, IntervalMs: spec.Interval().Milliseconds(),
		},
		Groups: s.Groups, Moved: s.Moved, HeldBack: s.HeldBack, MemoryBytes: usage.Total(),
		Problems: s.Problems, Skipped: skippedTopics(s.Skipped), Topics: describeMirrorTopics(s.Topics, s.Job.State),
		Switched: s.Finished, Jobs: summarizeJobs(inactiveJobsFrom(n.Broker(), spec.Source.Cluster)),
	}
	switch {
	case s.Job.State == jobstate.Failed:
		m.Problems = []string{s.Job.Failure}
	case s.Job.State == jobstate.Running && s.Finished:
		m.State = apitypes.MirrorFinished
	case len(usage.SuspendedAt) > 0:
		m.Problems = append([]string{usage.Suspension()}, m.Problems...)
	}
	if spec.Registry != nil {
		m.Registry = spec.Registry.URL
	}
	if i := s.Items; i != (mirror.ItemStatus{}) {
		if m.Items = (&apitypes.MirrorItems{Copied: i.Copied, Refused: i.Refused, HeldBy: i.HeldBy}); i.At != 0 {
			m.Items.At = new(time.UnixMilli(i.At).UTC())
		}
	}
	if !s.OffsetsAt.IsZero() {
		m.OffsetsAt = new(s.OffsetsAt.UTC())
	}
	for i := range m.Topics {
		m.LagRecords, m.LagMs = m.LagRecords+m.Topics[i].LagRecords, max(m.LagMs, m.Topics[i].LagMs)
	}
	return m
}

func describeMirrorTopics(topics []mirror.TopicStatus, state jobstate.State) []apitypes.MirrorTopic {
	out := make([]apitypes.MirrorTopic, len(topics))
	for i := range topics {
		t := &topics[i]
		out[i] = apitypes.MirrorTopic{
			Name: t.Name, Vhost: t.Tenant, Partitions: len(t.Partitions), State: mirrorTopicState(t.Topic, state),
			LagRecords: t.LagRecords, LagMs: t.Lag.Milliseconds(), LateRecords: t.LateRecords, MissedTombstones: t.Note.MissedTombstones,
			Unverified: t.Note.Unverified, Unselected: t.Unselected, UnknownSettings: t.Note.UnknownSettings,
		}
		switch out[i].State {
		case apitypes.TopicStopped:
			out[i].Reason = t.Note.Stopped
		case apitypes.TopicPromoting, apitypes.TopicFollowing, apitypes.TopicPromoted, apitypes.TopicFailedOver:
			out[i].Reason = t.WaitsFor
		}
	}
	return out
}

func mirrorTopicState(t mirror.Topic, state jobstate.State) string {
	switch m := &t.Mirror; {
	case m.Phase == topic.Opened && m.FailedOver:
		return apitypes.TopicFailedOver
	case m.Phase == topic.Opened:
		return apitypes.TopicPromoted
	case m.Phase == topic.Opening:
		return apitypes.TopicOpening
	case t.Note.Stopped != "":
		return apitypes.TopicStopped
	case m.Phase == topic.Promoting || t.Note.DivergedFrom != "":
		return apitypes.TopicPromoting
	case state != jobstate.Running:
		return state.String()
	case !t.Note.Synced || t.Note.AcceptGaps:
		return apitypes.TopicFirstCopy
	}
	return apitypes.TopicFollowing
}
