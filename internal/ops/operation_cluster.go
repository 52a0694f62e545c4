package ops

import (
	"context"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/cluster/rpc"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// The services through which nodes reach each other's operations. The asking node checks
// the permissions.
var (
	// serviceOperations takes a tenant.
	serviceOperations = rpc.Service[string, []apitypes.Operation]{
		Name: "ops.operations", Request: rpc.Text, Answer: rpc.JSON[[]apitypes.Operation](),
	}
	// serviceOperationState answers false if the operation has ended.
	serviceOperationState = rpc.JSONService[stateRequest, bool]("ops.operation-state")
)

// operationReportTime is how long other nodes may take to list their operations.
const operationReportTime = 2 * time.Second

// stateRequest asks a node to pause, resume or stop one of its operations.
type stateRequest struct{ ID, State string }

// ServeOperations lets the other nodes of the cluster list and control this node's operations.
func ServeOperations(n Node) {
	serviceOperations.Handle(n.Calls(), func(tenant string) ([]apitypes.Operation, bool) {
		ctx, cancel := n.Broker().WithTimeout(context.Background(), operationReportTime/2)
		defer cancel()
		return n.Operations().describe(ctx, tenant), true
	})
	serviceOperationState.Handle(n.Calls(), func(r stateRequest) (bool, bool) { return n.Operations().setState(r), true })
}

func (all *Operations) list() []*Operation {
	all.mu.Lock()
	defer all.mu.Unlock()
	return slices.Clone(all.all)
}

// describe returns a tenant's running and recently finished operations.
func (all *Operations) describe(ctx context.Context, tenant string) []apitypes.Operation {
	list := []apitypes.Operation{}
	for _, op := range all.list() {
		if op.from.Tenant() == tenant && (!op.hasEnded() || time.Since(op.finished) < operationListTime) {
			list = append(list, op.describe(ctx))
		}
	}
	return list
}

// Failures returns the error of each queue whose latest operation has failed and is still listed.
func (all *Operations) Failures() map[*queues.Queue]string {
	failed := map[*queues.Queue]string{}
	for _, op := range all.list() {
		delete(failed, op.from)
		if op.hasEnded() && op.err != nil && !op.from.Deleted() && time.Since(op.finished) < operationListTime {
			failed[op.from] = op.err.Error()
		}
	}
	return failed
}

// setState carries out a request. It returns false if the operation has ended.
func (all *Operations) setState(r stateRequest) bool {
	return slices.ContainsFunc(all.list(), func(op *Operation) bool { return op.id == r.ID && op.setState(r.State) })
}

// Operations lists the running and recently finished operations of all nodes that answer, on
// queues that the principal may read, newest first. It also names the other nodes.
func (o *Operator) Operations(ctx context.Context) ([]apitypes.Operation, rpc.Missing) {
	ctx, cancel := o.broker.WithTimeout(ctx, operationReportTime)
	defer cancel()
	list := o.node.Operations().describe(ctx, o.Tenant)
	answers, missing := serviceOperations.AskAll(ctx, o.node.Calls(), o.Tenant)
	list = append(list, slices.Concat(answers...)...)
	list = slices.DeleteFunc(list, func(op apitypes.Operation) bool { return o.Authorize(access.Consume, access.Topic, op.Queue) != nil })
	slices.SortFunc(list, func(a, b apitypes.Operation) int { return b.Started.Compare(a.Started) })
	return list, missing
}

// SetOperationState pauses, resumes or stops an operation that Operations lists: state is
// apitypes.OperationPaused, OperationRunning or OperationStopped. The operation completes the
// batch in flight. It is a Conflict if the operation has ended.
func (o *Operator) SetOperationState(ctx context.Context, id, state string) error {
	all, missing := o.Operations(ctx)
	i := slices.IndexFunc(all, func(op apitypes.Operation) bool { return op.ID == id })
	if i < 0 && len(missing) > 0 {
		return Errorf(Unavailable, "operation '%s' was not found, but there is no answer from %s: try again", id, missing)
	}
	if i < 0 {
		return Errorf(NotFound, "no operation '%s' in vhost '%s'", id, o.Tenant)
	}
	r := stateRequest{id, state}
	var changed bool
	if node := record.NodeID(all[i].Node); node == o.broker.NodeID() {
		changed = o.node.Operations().setState(r)
	} else {
		var err error
		if changed, err = serviceOperationState.Ask(ctx, o.node.Calls(), node, r); err != nil {
			return Errorf(Unavailable, "node %d runs operation '%s', but does not answer (%w): try again", node, id, err)
		}
	}
	if !changed {
		return Errorf(Conflict, "operation '%s' has ended", id)
	}
	return nil
}
