package mirrors

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

const (
	// mirrorTopicsAtOnce bounds the topics that an action changes concurrently.
	mirrorTopicsAtOnce = 32
	// A promotion waits at most discoveryTimeout for a new mirror's topics, and looks every discoveryInterval.
	discoveryTimeout  = 20 * time.Second
	discoveryInterval = 50 * time.Millisecond
)

// mirrorAction is an action on a mirror. Each of them needs an administrator, and can be repeated
// after a failure.
type mirrorAction struct {
	*Operator
	*mirror.Status
	asked *apitypes.MirrorAction
	// chosen holds the topics that the action concerns.
	chosen []mirror.TopicStatus
	// warnings are returned with the result.
	warnings []string
}

// startMirrorAction chooses, among the named topics or else all, those that meet a condition.
func (o *Operator) startMirrorAction(
	ctx context.Context, name string, asked *apitypes.MirrorAction, concerns func(mirror.Topic) bool,
) (*mirrorAction, error) {
	s, err := o.mirrorStatus(ctx, name)
	if err != nil {
		return nil, err
	}
	if i := o.firstUnmirrored(s, asked.Topics); i >= 0 {
		return nil, ops.Errorf(ops.NotFound, "the mirror '%s' has no topic '%s'", name, asked.Topics[i])
	}
	return &mirrorAction{
		Operator: o,
		Status:   s,
		asked:    asked,
		chosen: slices.DeleteFunc(slices.Clone(s.Topics), func(t mirror.TopicStatus) bool {
			return !concerns(t.Topic) || len(asked.Topics) > 0 && (t.Tenant != o.Tenant || !slices.Contains(asked.Topics, t.Name))
		}),
	}, nil
}

// firstUnmirrored returns the index of the first name that is none of the mirror's topics, or -1.
func (o *Operator) firstUnmirrored(s *mirror.Status, names []string) int {
	return slices.IndexFunc(names, func(name string) bool {
		return !slices.ContainsFunc(s.Topics, func(t mirror.TopicStatus) bool { return t.Name == name && t.Tenant == o.Tenant })
	})
}

// awaitDiscovery waits until a new mirror has created its topics, or at least the named ones. A
// mirror without topics would count as promoted at once, with nothing copied.
func (o *Operator) awaitDiscovery(ctx context.Context, name string, topics []string) error {
	timeout := time.After(discoveryTimeout)
	for {
		s, err := o.mirrorStatus(ctx, name)
		switch {
		case err != nil:
			return err
		case s.Discovered, s.Job.State != jobstate.Running, s.Spec.Switch != mirror.NoSwitch,
			len(s.Topics) > 0 && o.firstUnmirrored(s, topics) < 0:
			return nil
		}
		select {
		case <-time.After(discoveryInterval):
		case <-timeout:
			return ops.Errorf(ops.Conflict, "the mirror '%s' has not created its topics yet; see 'polylog mirror status %[1]s'", name)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// run proposes a command about the job and then changes each chosen topic, unless this is a dry run.
// The command and the function may be nil.
func (a *mirrorAction) run(
	ctx context.Context, cmd jobstate.Command, change func(mirror.Topic, func(error)),
) (*apitypes.MirrorChange, error) {
	result := &apitypes.MirrorChange{Topics: DescribeMirrorTopics(a.chosen, a.Job.State), Warnings: a.warnings}
	if a.asked.DryRun {
		return result, nil
	}
	if cmd != nil {
		if err := a.changeMirror(ctx, cmd); err != nil || change == nil {
			return result, err
		}
	}
	var changes errgroup.Group
	changes.SetLimit(mirrorTopicsAtOnce)
	for _, t := range a.chosen {
		changes.Go(func() error { return broker.AwaitContext(ctx, func(done func(error)) { change(t.Topic, done) }) })
	}
	return result, changes.Wait()
}

// switchTo returns the command that logs a switch of the whole mirror, or nil if topics were named.
func (a *mirrorAction) switchTo(s mirror.Switch) jobstate.Command {
	if len(a.asked.Topics) > 0 || a.Spec.Switch == s {
		return nil
	}
	a.Spec.Switch = s
	return &jobstate.Replace{ID: a.Job.ID, Spec: a.Spec.Encode()}
}

func (a *mirrorAction) requireRunning() error {
	if a.Job.State != jobstate.Running {
		return ops.Errorf(ops.Conflict, "the mirror '%s' is %s; resume it first", a.Job.Name, a.Job.State)
	}
	return nil
}

func closedTopic(t mirror.Topic) bool { return t.Mirror.Phase.Closed() }

var errWholeMirror = ops.Errorf(ops.Invalid, "this action applies to the whole mirror, and takes no topics")

// PauseMirror stops all copying until the mirror is resumed.
func (o *Operator) PauseMirror(ctx context.Context, name string, asked *apitypes.MirrorAction) (*apitypes.MirrorChange, error) {
	a, err := o.startMirrorAction(ctx, name, asked, closedTopic)
	if err != nil {
		return nil, err
	}
	if len(asked.Topics) > 0 {
		return nil, errWholeMirror
	}
	return a.run(ctx, &jobstate.SetPaused{ID: a.Job.ID, Paused: true}, nil)
}

// ResumeMirror continues a paused or failed mirror, and tries its stopped topics again. A topic whose
// reason persists stops again. Gaps are accepted only in the topics that have stopped or are named. A
// topic that is named is no longer marked as unverified. Accepting a rollback retries no topic.
func (o *Operator) ResumeMirror(ctx context.Context, name string, asked *apitypes.MirrorAction) (*apitypes.MirrorChange, error) {
	a, err := o.startMirrorAction(ctx, name, asked, func(t mirror.Topic) bool {
		return closedTopic(t) && !asked.AcceptRollback &&
			(t.Note.Stopped != "" || (asked.AcceptGaps || t.Note.Unverified) && len(asked.Topics) > 0)
	})
	if err != nil {
		return nil, err
	}
	if asked.AcceptGaps && !asked.AcceptRollback && a.Rollback.At != 0 { // a gap removes the records before it
		return nil, ops.Errorf(ops.Conflict, "%s", a.Rollback)
	}
	if asked.AcceptRollback {
		if preview, err := a.acceptRollback(ctx); err != nil || asked.DryRun {
			return preview, err
		}
	}
	return a.run(ctx, &jobstate.SetPaused{ID: a.Job.ID}, func(t mirror.Topic, done func(error)) {
		note := t.Note
		note.Stopped, note.AcceptGaps, note.Unverified = "", asked.AcceptGaps, note.Unverified && len(asked.Topics) == 0
		note.TruncatedAt = 0
		t.SetNote(o.broker, note, done)
	})
}

// acceptRollback lets the mirror copy the definitions and state of a source that has gone back, unless this is
// a dry run. It returns what that changes, and accepts nothing that it cannot describe.
func (a *mirrorAction) acceptRollback(ctx context.Context) (*apitypes.MirrorChange, error) {
	switch {
	case len(a.asked.Topics) > 0 || a.asked.AcceptGaps:
		return nil, ops.Errorf(ops.Invalid, "a rollback is accepted for the whole mirror, without topics; accept gaps separately")
	case a.Rollback.At == 0:
		return nil, ops.Errorf(ops.Conflict, "the source of the mirror '%s' has not gone back", a.Job.Name)
	}
	changes, err := a.node.Mirrors().PreviewRollback(ctx, a.Status)
	if err != nil {
		return nil, ops.Errorf(ops.Conflict, "the mirror '%s' cannot compare this cluster with its source: %w", a.Job.Name, err)
	}
	if !a.asked.DryRun {
		a.Spec.AcceptedRollback = a.Rollback.At
		err = a.changeMirror(ctx, &jobstate.Replace{ID: a.Job.ID, Spec: a.Spec.Encode()})
	}
	return &apitypes.MirrorChange{Topics: []apitypes.MirrorTopic{}, Rollback: changes}, err
}

// PromoteMirror starts or cancels the promotion of topics. The mirror opens each one when its source
// is quiet and all is copied.
func (o *Operator) PromoteMirror(ctx context.Context, name string, asked *apitypes.MirrorAction) (*apitypes.MirrorChange, error) {
	if !asked.Cancel {
		if err := o.awaitDiscovery(ctx, name, asked.Topics); err != nil {
			return nil, err
		}
	}
	a, err := o.startMirrorAction(ctx, name, asked, func(t mirror.Topic) bool {
		return t.Mirror.Phase == topic.Promoting || t.Mirror.Phase == topic.Copying && !asked.Cancel
	})
	if err != nil {
		return nil, err
	}
	whole, phase := mirror.Promote, topic.Promoting
	stopped := slices.IndexFunc(a.chosen, func(t mirror.TopicStatus) bool { return t.Note.Stopped != "" })
	lacking := slices.IndexFunc(a.chosen, func(t mirror.TopicStatus) bool { return t.MissingRecords > 0 })
	switch {
	case a.Spec.Switch == mirror.Failover:
		return nil, ops.Errorf(ops.Conflict, "the mirror '%s' has failed over", name)
	case asked.Cancel && a.Finished:
		return nil, ops.Errorf(ops.Conflict, "all topics of the mirror '%s' have opened, which cannot be undone", name)
	case asked.Cancel && a.Spec.Switch == mirror.Promote && len(asked.Topics) > 0:
		return nil, ops.Errorf(ops.Conflict, "the whole mirror '%s' is being promoted; cancel that without naming topics", name)
	case asked.Cancel:
		whole, phase = mirror.NoSwitch, topic.Copying
	case stopped >= 0:
		t := &a.chosen[stopped]
		return nil, ops.Errorf(ops.Conflict, "the topic '%s' has stopped (%s); resume it, delete it, or open it as it is with a failover",
			t.Name, t.Note.Stopped)
	case a.Rollback.At != 0:
		return nil, ops.Errorf(ops.Conflict, "%s", a.Rollback)
	case lacking >= 0:
		return nil, ops.Errorf(ops.Conflict, "the topic '%s' lacks records that the source has again since it went back; "+
			"delete it here to copy it anew, or open it as it is with a failover", a.chosen[lacking].Name)
	default:
		if err := cmp.Or(a.requireRunning(), a.warnOfLosses(ctx)); err != nil {
			return nil, err
		}
	}
	return a.run(ctx, a.switchTo(whole), func(t mirror.Topic, done func(error)) { t.SetPhase(o.broker, phase, done) })
}

// FailOverMirror opens topics now, without the source. It also works while the mirror is paused.
func (o *Operator) FailOverMirror(ctx context.Context, name string, asked *apitypes.MirrorAction) (*apitypes.MirrorChange, error) {
	a, err := o.startMirrorAction(ctx, name, asked, closedTopic)
	if err != nil {
		return nil, err
	}
	a.warnOfCheckpoints()
	if err := a.warnOfLosses(ctx); err != nil {
		return nil, err
	}
	return a.run(ctx, a.switchTo(mirror.Failover), func(t mirror.Topic, done func(error)) { o.broker.Mirrors.Open(t.Topic, true, done) })
}

// SaveDiverged creates NAME.diverged for each topic of the source that has more than its open copy and the earlier
// saves, or has no copy after a switch of the whole mirror. The mirror fills that topic, and then opens it.
func (o *Operator) SaveDiverged(ctx context.Context, name string, asked *apitypes.MirrorAction) (*apitypes.MirrorChange, error) {
	a, err := o.startMirrorAction(ctx, name, asked, func(t mirror.Topic) bool { return !closedTopic(t) })
	if err != nil {
		return nil, err
	}
	if err := a.requireRunning(); err != nil {
		return nil, err
	}
	if len(a.chosen) == 0 && !a.Finished {
		return nil, ops.Errorf(ops.Conflict, "only a topic that was promoted or has failed over can diverge from its source")
	}
	found, err := o.node.Mirrors().MeasureDiverged(ctx, a.Status, func(n source.Name) bool {
		return len(asked.Topics) == 0 || slices.ContainsFunc(a.chosen, func(t mirror.TopicStatus) bool { return t.SourceName() == n })
	})
	if err != nil {
		return nil, ops.Errorf(ops.Conflict, "the mirror '%s' cannot compare its topics with the source's: %w", name, err)
	}
	result := &apitypes.MirrorChange{Topics: []apitypes.MirrorTopic{}}
	var created []metadata.NewTopic
	for i := range found {
		d := &found[i]
		if d.Unverified {
			result.Unverified = append(result.Unverified, d.Topic)
		}
		switch {
		case d.Saved.Name == "":
			continue
		case d.Started:
		case o.broker.Metadata.TopicOf(d.Tenant, d.Saved.Name) != nil:
			return nil, ops.Errorf(ops.Conflict, "the topic '%s' exists, and is not this mirror's; delete it, or name other topics", d.Saved.Name)
		default:
			created = append(created, d.Saved)
		}
		result.Topics = append(result.Topics, apitypes.MirrorTopic{
			Name: d.Topic, Vhost: cmp.Or(d.Tenant, metadata.DefaultTenant), Partitions: int(d.Saved.Partitions),
			State: apitypes.TopicDiverged, LateRecords: d.Records, SavedAs: d.Saved.Name,
		})
	}
	if asked.DryRun {
		return result, nil
	}
	return result, o.createDiverged(ctx, created)
}

// createDiverged creates topics. It goes on after a failure, and returns the first.
func (o *Operator) createDiverged(ctx context.Context, topics []metadata.NewTopic) (first error) {
	for part := range slices.Chunk(topics, mirrorTopicsAtOnce) {
		first = cmp.Or(first, broker.AwaitContext(ctx, func(done func(error)) {
			o.broker.Metadata.CreateTopics(shard.ClientOf(ctx), part, false, func(results []metadata.TopicResult) {
				if i := slices.IndexFunc(results, func(r metadata.TopicResult) bool { return r.Err != nil }); i >= 0 {
					done(fmt.Errorf("creating the topic '%s': %w", part[i].Name, results[i].Err))
				} else {
					done(nil)
				}
			})
		}))
	}
	return first
}

// DeleteMirror deletes a mirror. Its open topics stay. The others could never be written, so they
// must be deleted with it. If asked, it also deletes the items that it has copied, unless it was switched.
func (o *Operator) DeleteMirror(ctx context.Context, name string, asked *apitypes.MirrorAction) (*apitypes.MirrorChange, error) {
	a, err := o.startMirrorAction(ctx, name, asked, closedTopic)
	switch {
	case err != nil:
		return nil, err
	case len(asked.Topics) > 0:
		return nil, errWholeMirror
	case len(a.chosen) > 0 && !asked.DeleteTopics:
		return nil, ops.Errorf(ops.Conflict, "the mirror '%s' has topics that are not open, such as '%s'; promote it or fail over to keep them, or use --delete-topics",
			name, a.chosen[0].Name)
	}
	if jobs := InactiveJobsFrom(o.broker, a.Spec.Source.Cluster); len(jobs) > 0 && asked.DryRun {
		a.warnings = append(a.warnings,
			"the last mirror of a source is deleted with the jobs that were not started: "+ListJobs(SummarizeJobs(jobs)))
	}
	closedItems := o.node.Mirrors().ItemRefusal(uint64(a.Job.ID)) != nil
	result, err := a.run(ctx, &jobstate.Delete{ID: a.Job.ID}, func(t mirror.Topic, done func(error)) {
		// A promotion may have opened the topic meanwhile.
		if now := o.broker.Jobs.Topic(t.ID); now == nil || !now.Mirror.Phase.Closed() {
			done(nil)
		} else {
			client := o.broker.DeletingClient(shard.ClientOf(ctx), o.Who, metadata.TrashAlways)
			o.broker.Metadata.DeleteTopics(client, []metadata.TopicRef{{UUID: t.UUID}}, func(r []metadata.TopicResult) { done(r[0].Err) })
		}
	})
	if err == nil && !asked.DryRun {
		err = broker.AwaitContext(ctx, func(done func(error)) { mirror.ForgetLists(o.broker, a.Job.ID, done) })
	}
	if err == nil && !asked.DryRun {
		var discarded []*InactiveJob
		discarded, err = DeleteOrphanedJobs(ctx, o.broker)
		if len(discarded) > 0 {
			result.Warnings = append(result.Warnings, "the copies of jobs that were not started are deleted: "+ListJobs(SummarizeJobs(discarded)))
		}
	}
	if err == nil && closedItems && asked.DeleteTopics && !asked.DryRun {
		err = o.broker.Items.Follower(uint64(a.Job.ID)).Clear(ctx)
	}
	return result, err
}
