package task

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/lib/awskey"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/state/relation"
)

// environment implements exec.Env with a job.Env. It passes records on in both directions without
// copying them.
type environment struct {
	kind  *Kind
	job   *job.Env
	query *query
	spec  *Spec
	id    exec.TaskID
	// state is nil in a stage without state.
	state *store.State
	// blocked is set during a step under back-pressure.
	blocked bool

	inputs []*input
	// receivers leads to the tasks of the next stage, by index. The last stage has a sink instead.
	receivers []*job.Output
	sink      sink
	// deadLetters is nil until the first bad record.
	deadLetters *job.Output
	schemas     schemas
	ends        endsRequest
	chain       *Chain
	// checked is the source's table as checkColumns last saw it, or nil.
	checked *relation.Relation
}

// endsRequest is the latest request for the end offsets of the query's sources.
type endsRequest struct {
	// number counts the requests, so that the answer to an earlier one is ignored.
	number int
	// answer is nil until it arrives.
	answer []exec.SourceOffset
	// retryAt is the monotonic time at which a failed request is repeated, or 0.
	retryAt time.Duration
	// barrier replaces answer and retryAt if a source has writers.
	barrier *barrier
}

// checkDefinition interrupts a step once the query was terminated, paused or replaced, or the node stops.
func (e *environment) checkDefinition() error {
	own := e.job.Job
	if now := e.kind.opts.Broker.Metadata.Jobs().Jobs.Job(own.ID); now == nil || now.Revision != own.Revision || e.job.Closing() {
		return exec.ErrReopen
	}
	return nil
}

// connect finds the task's inputs and outputs, and fills in its configuration.
func (e *environment) connect(c *exec.Config) error {
	tasks, p := e.job.Job.Tasks, e.spec.Plan
	e.id = IDOf(&tasks[e.job.Task])
	*c = exec.Config{
		Plan: p, ID: e.id, SinkOwners: e.spec.SinkOwners, KeySchemaID: e.spec.KeySchemaID, ValueSchemaID: e.spec.ValueSchemaID,
		Schemas: &e.schemas, Random: randomSource{}, Yield: e.checkDefinition, OldRows: &oldRows{env: e},
	}
	e.schemas.env, e.chain = e, e.kind.NewChain(e.job.Job.Tenant, p, e.spec.Sources, e.job.Wake)
	stage := p.Stages[e.id.Stage]
	if stage.Source != nil {
		e.inputs = []*input{{Input: e.job.Source(0)}}
		c.Upstream = &upstream{Rounds: e.chain.Feed(e.id), env: e}
	} else if stage.Capture != nil {
		return e.connectFeed(c)
	}
	if stage.Join != nil && stage.Join.Kind == plan.StreamTable && !stage.Join.Current {
		c.Merged = e.mergedPast
	}
	next := slices.IndexFunc(p.Stages, func(s *plan.Stage) bool { return slices.Contains(s.Inputs, e.id.Stage) })
	for number := range tasks { // the tasks of a stage are in the order of their indexes
		switch id := IDOf(&tasks[number]); {
		case id.Stage == next:
			e.receivers = append(e.receivers, e.job.ToTask(number))
		case slices.Contains(stage.Inputs, id.Stage):
			inbox := e.job.Inbox(number)
			if exec.ReadsAhead(p, e.id.Stage, id.Stage) {
				inbox.IgnoreOutboxes()
			}
			c.Senders, e.inputs = append(c.Senders, id), append(e.inputs, &input{Input: inbox})
		}
	}
	c.Receivers = len(e.receivers)
	if next >= 0 {
		return nil
	}
	return e.connectSink(c)
}

// randomSource feeds RANDOM and UUID from the runtime's generator, which the operating system seeds.
type randomSource struct{}

func (randomSource) Uint64() uint64 { return rand.Uint64() }

// input implements exec.Input.
type input struct {
	*job.Input
	// confirmed is an offset below which the records name only schemas that this node would know;
	// see schemas. Peek does not return records from both sides of it together.
	confirmed record.Offset
}

// Peek implements exec.Input. exec.DamagedTime equals job.DamagedTime, so it changes no record.
func (in *input) Peek(limit int) ([]record.Record, error) {
	records, err := in.Input.Peek(limit)
	if errors.Is(err, job.ErrNotYet) {
		return nil, exec.ErrNotYet
	}
	if len(records) > 0 && records[0].Offset < in.confirmed {
		n, _ := slices.BinarySearchFunc(records, in.confirmed, func(r record.Record, o record.Offset) int { return cmp.Compare(r.Offset, o) })
		records = records[:n]
	} else if len(records) > 0 {
		in.confirmed = 0
	}
	return records, err
}

// TakeCompaction implements exec.Input.
func (in *input) TakeCompaction() (c exec.Compaction) {
	c.Below, c.TombstoneAge = in.Input.TakeCompaction()
	return c
}

// Input implements exec.Env.
func (e *environment) Input(number int) exec.Input { return e.inputs[number] }

var errUnregistered = errors.New("the topic validates schemas, and the record's schema is not registered under its subject")

// Check implements exec.Env.
func (e *environment) Check(to exec.Target, r *record.Record) error {
	out, err := e.output(to, r)
	if err != nil {
		if errors.Is(err, job.ErrNotYet) {
			return exec.ErrNotYet
		}
		return err
	}
	if to.Kind == exec.ToSink && e.sink.keyRule != awskey.AnyKey {
		if err := e.sink.keyRule.Check(e.sink.topic.Name, r.Key); err != nil {
			return exec.Refusal{Err: fmt.Errorf("%w: choose the key with PARTITION BY", err)}
		}
	}
	err = out.Check(r)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, job.ErrNotYet): // this node is not behind: the sink's schemas are older than the job
		return exec.Refusal{Err: errUnregistered}
	}
	return exec.Refusal{Err: err}
}

// Emit implements exec.Env.
func (e *environment) Emit(to exec.Target, r *record.Record) error {
	out, err := e.output(to, r)
	if err == nil {
		err = out.Add(r)
	}
	if err == nil && to.Kind == exec.ToSink && r.Timestamp < e.sink.oldestKept {
		e.job.Count(int(exec.Expired), 1)
	}
	if err != nil && errors.Is(err, job.ErrNotYet) { // the exec.Task cannot repeat a row
		return exec.ErrReopen
	}
	return err
}

func (e *environment) output(to exec.Target, r *record.Record) (_ *job.Output, err error) {
	switch to.Kind {
	case exec.ToInbox:
		return e.receivers[to.Index], nil
	case exec.ToSink:
		return e.sink.outputs[e.sink.partitionOf(to.Index, r.Key)], nil
	default:
		if e.deadLetters == nil {
			e.deadLetters, err = e.openDeadLetters()
		}
		return e.deadLetters, err
	}
}

// Full implements exec.Env.
func (e *environment) Full() bool {
	return e.blocked || !e.HasRoom()
}

// HasRoom implements exec.Env.
func (e *environment) HasRoom() bool { return !e.job.Full() && (e.state == nil || !e.state.Full()) }

// RequestEnds implements exec.Env. The end of a partition is its last stable offset, so that a join
// does not wait for an open transaction.
func (e *environment) RequestEnds() {
	number, tasks := e.ends.number+1, e.job.Job.Tasks
	e.ends = endsRequest{number: number, barrier: e.chain.newBarrier(e.id.Stage)}
	if e.ends.barrier != nil {
		return
	}
	askEnds(e.job.Ask, tasks, func(ends []job.Ends, err error) {
		switch {
		case e.ends.number != number:
		case err != nil:
			e.ends.retryAt = e.job.Mono() + askDelay
		default:
			for i := range tasks {
				if len(tasks[i].Sources) > 0 {
					e.ends.answer = append(e.ends.answer, exec.SourceOffset{Task: IDOf(&tasks[i]), Offset: ends[i].LastStable})
				}
			}
		}
	})
}

// Ends implements exec.Env.
func (e *environment) Ends() ([]exec.SourceOffset, bool) {
	if e.ends.barrier != nil {
		return e.ends.barrier.ends()
	}
	if e.ends.retryAt != 0 && e.job.Mono() >= e.ends.retryAt {
		e.RequestEnds()
	}
	return e.ends.answer, e.ends.answer != nil
}

// Report implements exec.Env.
func (e *environment) Report(p exec.Problem) {
	if e.query.logLimit.allow(&e.kind.opts) {
		e.job.Report(p.Error())
		e.kind.log.add(e.job.Job, &p)
	}
}

// Send implements exec.Env. A persistent query has no client, so it is never called.
func (*environment) Send(exec.Row) {}
