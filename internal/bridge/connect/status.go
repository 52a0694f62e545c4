package connect

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// statusWorkers bounds the connectors whose status is fetched at once.
const statusWorkers = 16

// Statuses returns the status of each connector.
func (s *Service) Statuses(ctx context.Context, connectors []*Connector) []rest.Status {
	all := make([]rest.Status, len(connectors))
	var workers sync.WaitGroup
	for first := range min(statusWorkers, len(all)) {
		workers.Go(func() {
			for i := first; i < len(all); i += statusWorkers {
				all[i] = s.Status(ctx, connectors[i])
			}
		})
	}
	workers.Wait()
	return all
}

// Status returns a connector's status. What the cluster cannot tell before ctx ends is a problem in it.
func (s *Service) Status(ctx context.Context, c *Connector) rest.Status {
	p, err := s.progressOf(ctx, c)
	if err == nil {
		c = p.Connector
	}
	st := rest.Status{
		Name: c.Name(), Type: c.spec.typeName(), Class: c.spec.Config[className], Owner: c.job.Owner.Name,
		Connector: rest.State{State: c.State(), WorkerID: workerID(s.broker.NodeID()), Trace: c.job.Failure},
		Tasks:     []rest.TaskStatus{}, Problems: []string{}, Facts: []plugin.Fact{},
	}
	if class := s.Class(st.Class); class != nil {
		st.Class = class.Names[0]
	}
	addProblems(&st, c.job.Failure)
	if _, gone := s.Owner(c); gone != nil && c.State() == rest.Failed {
		addProblems(&st, "to become its owner, run polylog connector alter with its name and no settings, or save its settings in the console")
	}
	if err != nil {
		addProblems(&st, "its progress is unknown: "+err.Error())
		if c.State() == rest.Running {
			st.Connector.State = rest.Unassigned
		}
		return st
	}
	s.addTasks(&st, p)
	s.showRegistries(&st, c)
	if c.State() != rest.Deleted {
		s.addLag(ctx, &st, p)
	}
	if class := s.Class(st.Class); class != nil && class.Receives {
		s.showReceipts(ctx, &st, c)
	}
	usage := s.jobs.Usage(ctx, c.job.ID)[0]
	st.MemoryBytes, st.MissingNodes = usage.Total(), usage.Missing.Nodes()
	addProblems(&st, usage.Suspension())
	facts, err := s.inspect(c)
	if err != nil && len(st.Problems) == 0 && c.State() != rest.Deleted {
		addProblems(&st, err.Error())
	}
	for _, f := range facts {
		addFact(&st, f)
	}
	unstarted := slices.ContainsFunc(st.Tasks, func(t rest.TaskStatus) bool { return t.State.State != rest.Running })
	st.Healthy = c.State() == rest.Running && len(st.Problems) == 0 && !unstarted
	if st.Connector.Trace == "" && len(st.Problems) > 0 {
		st.Connector.Trace = st.Problems[0]
	}
	return st
}

func workerID(node record.NodeID) string { return fmt.Sprint("node-", node) }

// addProblems adds those problems that are not empty and are new.
func addProblems(st *rest.Status, problems ...string) {
	for _, problem := range problems {
		if problem != "" && !slices.Contains(st.Problems, problem) {
			st.Problems = append(st.Problems, problem)
		}
	}
}

// addFact adds a fact. Of the numbers that several tasks show under one name, the status has the largest.
func addFact(st *rest.Status, f plugin.Fact) {
	addProblems(st, f.Warning)
	if i := slices.IndexFunc(st.Facts, func(old plugin.Fact) bool { return old.Name == f.Name }); i < 0 {
		st.Facts = append(st.Facts, f)
	} else if f.Number > st.Facts[i].Number {
		st.Facts[i] = f
	}
}

func (s *Service) addTasks(st *rest.Status, p *progress) {
	for i := range p.tasks {
		var totals [counters]int64
		copy(totals[:], p.tasks[i].Counters)
		st.Records, st.Rejected, st.Retries = st.Records+totals[countRecords], st.Rejected+totals[countRejected], st.Retries+totals[countRetries]
		st.Lost += p.tasks[i].Lost
	}
	if subscribed, err := subscriptionOf(p.spec.Config); err == nil && p.spec.Sink && p.State() == rest.Running {
		addProblems(st, s.missingInputs(p.Tenant(), subscribed)...)
		addProblems(st, s.missingQueues(p.Tenant(), p.spec.Config)...)
	} else if p.State() == rest.Running {
		addProblems(st, s.receiverProblem(p.Connector))
	}
	now := s.opts.Clock.Now()
	for n, i := range s.busyTasks(p.Connector) {
		task := rest.State{State: p.State(), WorkerID: workerID(p.tasks[i].Node), Trace: p.job.Failure}
		if n == 0 {
			st.Connector.WorkerID = task.WorkerID
		}
		if task.State == rest.Running {
			task.State, task.Trace = p.judge(i, now)
			addProblems(st, task.Trace)
		}
		if at := p.positions[i]; task.State == rest.Running {
			addProblems(st, at.loss)
			if at.rejection != "" && now.Sub(time.UnixMilli(at.rejectedAt)) < rejectionTime {
				addProblems(st, "it has just skipped "+at.rejection)
			}
			for _, f := range at.facts {
				addFact(st, f)
			}
		}
		st.Tasks = append(st.Tasks, rest.TaskStatus{ID: i, State: task})
	}
}

// judge returns the state of a running connector's task, and its problem if it has one.
func (p *progress) judge(task int, now time.Time) (state, problem string) {
	t, at := &p.tasks[task], p.positions[task]
	since := func(millis int64) time.Duration { return now.Sub(time.UnixMilli(millis)).Round(time.Second) }
	current := at.revision == p.job.Revision && at.epoch == t.Epoch
	switch silent := since(max(at.alive, int64(p.job.Created), p.spec.Changed)); {
	case t.Err != nil:
		return rest.Unassigned, fmt.Sprintf("shard %d does not answer", p.job.Tasks[task].Home)
	case silent > silentTime:
		return rest.Unassigned, fmt.Sprintf("task %d has committed nothing for %s: run polylog health at node %d, and check its jobs.paused", task, silent, t.Node)
	case !current:
		return rest.Unassigned, ""
	case !at.started && since(at.opened) > silentTime:
		return rest.Unassigned, fmt.Sprintf("task %d has been connecting for %s", task, since(at.opened))
	case !at.started:
		return rest.Unassigned, ""
	case at.problem == "" && at.waiting != 0 && since(at.waiting) > stuckTime:
		return rest.Running, strings.TrimSuffix(fmt.Sprintf("records have waited for task %d for %s: %s",
			task, since(at.waiting), t.LastError), ": ")
	}
	return rest.Running, at.problem
}

func (s *Service) addLag(ctx context.Context, st *rest.Status, p *progress) {
	var lag int64
	for i := range p.tasks {
		if p.tasks[i].Err != nil {
			return
		}
		lag += p.tasks[i].Undelivered()
	}
	inputs := s.inputsOf(p.Tenant(), p.spec)
	partitions := make([]*shard.Partition, len(inputs))
	for i, in := range inputs {
		partitions[i] = in.Partition
	}
	views, err := s.broker.AwaitViews(ctx, partitions, shard.Recent)
	if err == nil {
		var queued int64
		queued, err = s.queuedMessages(ctx, p.Connector)
		lag += queued
	}
	if err != nil {
		addProblems(st, "its lag is unknown: "+err.Error())
		return
	}
	for i, in := range inputs {
		offset, first := p.offsetIn(in), int64(views[i].Start)
		lag += max(int64(views[i].Stable)-max(offset, first), 0)
		if offset >= 0 && offset < first && p.State() != rest.Running {
			addProblems(st, fmt.Sprintf("offsets %d to %d of partition %d of %q were deleted before they were read",
				offset, first-1, in.Number(), in.topic.Name))
		}
	}
	st.Lag = &lag
}

// inspection is one look at a connector's outside system.
type inspection struct {
	// at is the monotonic time of its start.
	at     time.Duration
	result func() ([]plugin.Fact, error)
}

// inspect returns recent facts about a connector's outside system, if its class has any.
func (s *Service) inspect(c *Connector) ([]plugin.Fact, error) {
	s.mu.Lock()
	now := s.opts.Clock.Mono()
	maps.DeleteFunc(s.inspections, func(_ uint64, old *inspection) bool { return now-old.at > inspectReuse })
	latest := s.inspections[c.Revision()]
	if latest == nil {
		latest = &inspection{now, sync.OnceValues(func() ([]plugin.Fact, error) {
			// An error of the setup is for the task to report: this node may lack a secret that the task's has.
			inspector, secrets, _ := instance[plugin.Inspector](s, c)
			if inspector == nil {
				return nil, nil
			}
			ctx, cancel := context.WithTimeout(context.Background(), inspectTimeout) // other requests share the result
			defer cancel()
			facts, err := inspector.Inspect(ctx)
			if err != nil {
				return facts, fmt.Errorf("the outside system cannot be checked: %s", secrets.redact(err.Error()))
			}
			return facts, nil
		})}
		s.inspections[c.Revision()] = latest
	}
	s.mu.Unlock()
	return latest.result()
}

// SinkPosition is how far a sink has written one partition.
type SinkPosition struct {
	Partition *shard.Partition
	// Next is the first offset that is not committed as written, or -1 before the first commit.
	Next int64
	// Batching is as in plugin.Batcher, or 0. ReadAll is set if the task had read all of its input at its latest commit.
	Batching time.Duration
	ReadAll  bool
	// StaleCopy is the task's problem for which IsStaleCopy holds, or "".
	StaleCopy string
}

// SinkPositions returns a sink's position in each partition of its topics. A source has none.
func (s *Service) SinkPositions(ctx context.Context, c *Connector) (all []SinkPosition, _ error) {
	if !c.spec.Sink {
		return nil, nil
	}
	p, err := s.wholeProgressOf(ctx, c)
	if err != nil {
		return nil, err
	}
	var batching time.Duration
	if batcher, _, _ := instance[plugin.Batcher](s, c); batcher != nil { // an error of the setup is for the task to report
		batching = batcher.Batching()
	}
	for _, in := range s.inputsOf(p.Tenant(), p.spec) {
		task := slices.IndexFunc(p.job.Tasks, in.isReadBy)
		at := SinkPosition{
			Partition: in.Partition,
			Next:      p.offsetIn(in),
			Batching:  batching,
			ReadAll:   task >= 0 && p.positions[task].waiting == 0,
		}
		if task >= 0 && p.positions[task].revision == p.job.Revision && IsStaleCopy(p.positions[task].loss) {
			at.StaleCopy = p.positions[task].loss
		}
		all = append(all, at)
	}
	return all, nil
}
