package task

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/state/relation"
)

// oldRows implements exec.OldRows. Only the task of a captured table reads partitions outside its home shard.
type oldRows struct {
	env *environment
	// unconfirmed lists the shards in which a deleted job may still have output for the sink. It is nil at first.
	unconfirmed []record.ShardID
	asking      bool
	// askAt is the monotonic time of the next request, and waited the sum of the pauses so far.
	askAt, waited time.Duration
	opened        *job.Input
	// ends has the bounds of a captured table's partitions as of some time after Final, or nil.
	ends []job.Ends
}

// Final implements exec.OldRows. The home shard is asked once more at the end, so that this node has applied what the
// others have delivered to it.
func (o *oldRows) Final() bool {
	e := o.env
	if o.unconfirmed == nil {
		o.unconfirmed = append(slices.Clone(e.kind.opts.Broker.Shards()), e.job.Job.Tasks[e.job.Task].Home)
	}
	switch wait := o.askAt - e.job.Mono(); {
	case len(o.unconfirmed) == 0:
		return true
	case o.asking:
	case wait > 0:
		e.job.WakeAfter(wait)
	default:
		o.asking = true
		e.job.Ask(job.LingeringOutput{Shard: o.unconfirmed[0], Topic: e.spec.Sink}, o.answered)
	}
	return false
}

func (o *oldRows) answered(a job.Answer, err error) {
	o.asking = false
	if err == nil && !a.Lingers {
		o.unconfirmed = o.unconfirmed[1:]
		return
	}
	delay := min(firstPollDelay+o.waited/2, longestPollDelay)
	o.askAt, o.waited = o.env.job.Mono()+delay, o.waited+delay
}

// Open implements exec.OldRows.
func (o *oldRows) Open(partition int, from record.Offset) (_ exec.Input, err error) {
	var end record.Offset
	if o.ends != nil {
		end = o.ends[partition].HighWatermark
	} else if o.env.spec.Feed != nil {
		o.askForEnds()
		return nil, exec.ErrNotYet
	}
	o.opened, err = o.env.job.Read(o.env.spec.Sink, partition)
	if errors.Is(err, job.ErrNotYet) {
		return nil, exec.ErrNotYet
	} else if err != nil {
		return nil, err
	}
	o.opened.SeekTo(max(from, o.opened.Start()))
	return &oldInput{input{Input: o.opened}, end}, nil
}

// askForEnds requests o.ends, unless a request is under way or has just failed.
func (o *oldRows) askForEnds() {
	e := o.env
	if o.asking || o.askAt > e.job.Mono() {
		return
	}
	request := job.EndOffsets{Shard: e.spec.Feed.Home}
	for partition := range e.spec.SinkOwners {
		request.Partitions = append(request.Partitions, jobstate.Source{Topic: e.spec.Sink, Partition: int32(partition)})
	}
	o.asking = true
	e.job.Ask(request, func(a job.Answer, err error) {
		o.asking, o.askAt = false, e.job.Mono()+askDelay
		if err == nil {
			o.ends = a.Ends
		}
	})
}

// oldInput is a partition that is known to reach the offset end, although this node's view of another shard may lag.
type oldInput struct {
	input
	end record.Offset
}

// HighWatermark implements exec.Input.
func (in *oldInput) HighWatermark() record.Offset { return max(in.end, in.input.HighWatermark()) }

// Close implements exec.OldRows. A flush waits until every input has reached its end.
func (o *oldRows) Close() { o.opened.SeekTo(math.MaxInt64) }

// checkColumns fails a query whose source has been given other columns. The statement that does so refreshes such
// queries, but it may end before that, or find that a query no longer fits.
func (e *environment) checkColumns() error {
	source := e.spec.Plan.Stages[e.id.Stage].Source
	if source == nil || !source.Table {
		return nil
	}
	stored := e.kind.opts.Broker.Metadata.Jobs().Relations.Get(e.job.Job.Tenant, relation.Key{Name: source.Relation})
	if stored == nil || stored == e.checked {
		return nil
	}
	if r, err := plan.DecodeRelation(stored.Definition); err == nil && source.Outdated(r) {
		return fmt.Errorf("the columns of %s have changed: run REFRESH %s, or replace that table WITH (REBUILD=true)",
			syntax.FormatName(source.Relation), syntax.FormatName(e.spec.Plan.Sink.Relation))
	}
	e.checked = stored
	return nil
}

// RebuildProgress returns the earliest phase among the tasks that reconcile a query's table, and how many of them have
// finished. It leaves out the tasks whose shards did not answer. p is the query's plan, and may be nil.
func RebuildProgress(p *plan.Plan, s *job.Status) (phase exec.RebuildPhase, finished, tasks int) {
	phase = exec.Rebuilt
	for i := range s.Tasks {
		if !p.Reconciles() || s.Tasks[i].Err != nil || !p.Stages[IDOf(&s.Job.Tasks[i]).Stage].Reconciles {
			continue
		}
		own := exec.ReadRebuildPhase(s.Tasks[i].Position)
		phase, tasks = min(phase, own), tasks+1
		if own == exec.Rebuilt {
			finished++
		}
	}
	return phase, finished, tasks
}
