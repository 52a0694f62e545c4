package job

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/cluster/rpc"
	"github.com/polylog-mq/polylog/internal/record"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// ErrNoMemory refuses a new job.
var ErrNoMemory = errors.New("not enough memory for another query, connector or mirror")

var (
	// serviceUsage answers with a Usage for each ID, in their order.
	serviceUsage = rpc.JSONService[[]ID, []Usage]("jobs.usage")
	// serviceAdmit takes a new job's costs, and answers with the reason why the node has no room, or "".
	serviceAdmit = rpc.Service[fixedCosts, string]{Name: "jobs.admit", Request: rpc.JSON[fixedCosts](), Answer: rpc.Text}
)

// Usage is the memory of a job, in bytes.
type Usage struct {
	// Job is set by LocalUsage.
	Job *Job `json:"-"`
	// Fixed is an estimate of what the job's tasks and hidden partitions take even when idle.
	Buffers, State, Fixed int64
	// SuspendedAt lists the nodes that have suspended the job.
	SuspendedAt []record.NodeID
	// Missing lists the nodes that Runtime.Usage had to leave out.
	Missing rpc.Missing `json:"-"`
	urgency Urgency
}

// Total returns all the job's memory.
func (u Usage) Total() int64 { return u.Buffers + u.State + u.Fixed }

// Suspension describes the job's suspension to a user, or returns "".
func (u Usage) Suspension() string {
	if len(u.SuspendedAt) == 0 {
		return ""
	}
	return fmt.Sprintf("it is suspended at node %d, which is short of memory, and resumes by itself: run polylog health there", slices.Min(u.SuspendedAt))
}

// fixedCosts is Usage.Fixed for each replica of a shard.
type fixedCosts map[record.ShardID]int64

// fixedCostsOf assumes that each task sends to all tasks of the next stage. A query with one stage may
// write to any partition of its sink, which usually has as many as its source.
func fixedCostsOf(j *Job) fixedCosts {
	costs, inStage := fixedCosts{}, map[int]int64{}
	for i := range j.Tasks {
		inStage[int(j.Tasks[i].Stage)]++
	}
	for i := range j.Tasks {
		stage := int(j.Tasks[i].Stage)
		costs[j.Tasks[i].Home] += taskBytes + linkBytes*(inStage[stage-1]+inStage[stage+1])
		if len(inStage) == 1 && len(j.Writes) > 0 {
			costs[j.Tasks[i].Home] += outboxBytes * min(int64(len(j.Tasks)-1), assumedOutboxes)
		}
	}
	return costs
}

func (rt *Runtime) localCost(costs fixedCosts) (bytes int64) {
	for home, cost := range costs {
		if !rt.broker.Remote(home) {
			bytes += cost
		}
	}
	return bytes
}

// MemoryLimits returns Options.Memory.
func (rt *Runtime) MemoryLimits() MemoryLimits { return rt.opts.Memory }

// LocalUsage returns the memory of every job at this node, as of its tasks' last turns.
func (rt *Runtime) LocalUsage() (all []Usage) {
	for _, j := range rt.definitions().All() {
		all = append(all, rt.usageOf(j))
	}
	return all
}

func (rt *Runtime) usageOf(j *Job) Usage {
	if j == nil {
		return Usage{}
	}
	u := Usage{Job: j, Fixed: rt.localCost(fixedCostsOf(j))}
	rt.mu.Lock()
	defer rt.mu.Unlock()
	for task := range j.Tasks {
		if r := rt.runners[jobstate.Key{Job: j.ID, Task: int32(task)}]; r != nil {
			held := &r.share.held
			u.Buffers, u.State, u.urgency = u.Buffers+int64(held.Buffers+held.Reserved), u.State+int64(held.State), max(u.urgency, held.Urgency)
		}
	}
	if j.State == jobstate.Running && rt.suspensions[j.ID].lasts() {
		u.SuspendedAt = []record.NodeID{rt.broker.NodeID()}
	}
	return u
}

func (rt *Runtime) usagesOf(ids []ID) []Usage {
	all, jobs := make([]Usage, len(ids)), rt.definitions()
	for i, id := range ids {
		all[i] = rt.usageOf(jobs.Job(id))
	}
	return all
}

// Usage returns the memory of some jobs, in their order, summed over the nodes that answer within a second.
func (rt *Runtime) Usage(ctx context.Context, ids ...ID) []Usage {
	ctx, cancel := rt.withPeerTimeout(ctx)
	defer cancel()
	all := rt.usagesOf(ids)
	answers, missing := serviceUsage.AskAll(ctx, rt.opts.Peers, ids)
	for i := range all {
		all[i].Missing = missing
	}
	for _, others := range answers {
		if len(others) != len(ids) {
			continue
		}
		for i, o := range others {
			u := &all[i]
			u.Buffers += o.Buffers
			u.State += o.State
			u.Fixed += o.Fixed
			u.SuspendedAt = append(u.SuspendedAt, o.SuspendedAt...)
		}
	}
	return all
}

// Admit returns ErrNoMemory if a new job would take a node above its MemoryLimits.Fixed. Call it before proposing
// the job: one that exists always runs. A node that does not answer within a second has no say.
func (rt *Runtime) Admit(ctx context.Context, j *Job) error {
	ctx, cancel := rt.withPeerTimeout(ctx)
	defer cancel()
	costs := fixedCostsOf(j)
	reasons, _ := serviceAdmit.AskAll(ctx, rt.opts.Peers, costs)
	for _, reason := range append(reasons, rt.objection(costs)) {
		if reason != "" {
			return fmt.Errorf("%w: %s", ErrNoMemory, reason)
		}
	}
	return nil
}

// objection returns why this node has no room for a new job, or "".
func (rt *Runtime) objection(costs fixedCosts) string {
	needed, limit, used := rt.localCost(costs), rt.opts.Memory.Fixed, int64(0)
	for _, u := range rt.LocalUsage() {
		used += u.Fixed
	}
	if limit == 0 || needed == 0 || used+needed <= limit {
		return ""
	}
	return fmt.Sprintf("it needs %d KiB at node %d even when idle, and the others take %d of the %d MiB allowed there; "+
		"remove some, use fewer partitions, or raise memory.refuse-above or jobs.memory", needed>>10, rt.broker.NodeID(), used>>20, limit>>20)
}

func (rt *Runtime) withPeerTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	timer := rt.opts.Clock.AfterFunc(peerTimeout, cancel)
	return ctx, func() {
		timer.Stop()
		cancel()
	}
}

func (rt *Runtime) servePeers() {
	serviceUsage.Handle(rt.opts.Peers, func(ids []ID) ([]Usage, bool) { return rt.usagesOf(ids), true })
	serviceAdmit.Handle(rt.opts.Peers, func(costs fixedCosts) (string, bool) { return rt.objection(costs), true })
}
