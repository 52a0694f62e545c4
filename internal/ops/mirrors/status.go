package mirrors

import (
	"context"
	"errors"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// MirrorStatus asks the tasks of a mirror for their progress. It checks no permissions.
func MirrorStatus(ctx context.Context, n ops.Node, j *job.Job) (*mirror.Status, error) {
	tasks, err := broker.AwaitValueContext(ctx, func(done func(*job.Status, error)) { n.Jobs().Status(j.ID, done) })
	if errors.Is(err, jobstate.ErrUnknown) {
		return nil, ops.Errorf(ops.NotFound, "no mirror '%s'", j.Name)
	}
	if err != nil {
		return nil, err
	}
	return mirror.StatusOf(n.Broker(), tasks, time.Now())
}

// DescribeMirrors returns the status of all mirrors, oldest first. The node must be serving.
func DescribeMirrors(ctx context.Context, n ops.Node) ([]*apitypes.Mirror, error) {
	all := []*apitypes.Mirror{}
	for _, j := range n.Broker().Metadata.Jobs().Jobs.All() {
		if j.Kind != mirror.KindName {
			continue
		}
		if s, err := MirrorStatus(ctx, n, j); err == nil {
			all = append(all, DescribeMirror(ctx, n, s))
		} else if ops.KindOf(err) != ops.NotFound {
			return nil, err
		}
	}
	return all, nil
}

// DescribeMirror returns a mirror's status in the form of the API.
func DescribeMirror(ctx context.Context, n ops.Node, s *mirror.Status) *apitypes.Mirror {
	spec, usage := s.Spec, n.Jobs().Usage(ctx, s.Job.ID)[0]
	m := &apitypes.Mirror{
		Name: s.Job.Name, State: s.Job.State.String(), From: spec.Source.Servers, TLS: spec.Source.TLS != nil, User: spec.Source.User,
		Settings: apitypes.MirrorSettings{
			Topics: spec.Topics, Groups: spec.Groups, FillGroups: spec.FillGroups, ACLs: spec.ACLs, ACLUsers: spec.ACLUsers,
			RetentionMs: spec.RetentionMs, BytesPerSecond: spec.BytesPerSecond, IntervalMs: spec.Interval().Milliseconds(),
		},
		Groups: s.Groups, Moved: s.Moved, HeldBack: s.HeldBack, MemoryBytes: usage.Total(), MissingNodes: usage.Missing.Nodes(),
		Problems: s.Problems, Skipped: SkippedTopics(s.Skipped), Topics: DescribeMirrorTopics(s.Topics, s.Job.State),
		Switched: s.Finished, Jobs: SummarizeJobs(InactiveJobsFrom(n.Broker(), spec.Source.Cluster)),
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
		m.Items = &apitypes.MirrorItems{Copied: i.Copied, Refused: i.Refused, HeldBy: i.HeldBy}
		if i.At != 0 {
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

// SkippedTopics returns what a mirror does not copy in the form of the API.
func SkippedTopics(all []mirror.Skipped) (out []apitypes.SkippedTopic) {
	for _, s := range all {
		out = append(out, apitypes.SkippedTopic(s))
	}
	return out
}

// DescribeMirrorTopics returns a mirror's topics in the form of the API, given the state of its job.
func DescribeMirrorTopics(topics []mirror.TopicStatus, state jobstate.State) []apitypes.MirrorTopic {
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
