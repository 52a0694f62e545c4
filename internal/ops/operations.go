package ops

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/inspect"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// An operation redrives or deletes messages of one queue, in order, and outlives the request that started
// it. There are two ways to run one:
//
//   - A redrive of a whole queue is a drain (operation_drain.go). The queue's shard moves each message
//     exactly once, and continues after a crash or a change of leader.
//   - An operation that selects, edits or counts messages copies them (operation_copy.go). It skips
//     messages in flight, and reserves the others while it copies them. It runs on one node
//     and ends with that node. A crash can duplicate the batch in flight, but loses nothing.

const (
	// maxOperations bounds the operations that a node remembers, running or finished.
	maxOperations = 20
	// maxOperationRate bounds the rate limit of an operation, in messages per second.
	maxOperationRate = 1_000_000
	// operationListTime is how long a finished operation is listed.
	operationListTime = 10 * time.Minute
)

// OperationSpec describes an operation.
type OperationSpec struct {
	// Redrive.To is "" for an operation that deletes messages.
	apitypes.Redrive
	// Offsets, if not nil, lists the messages. Otherwise Match, if not nil, selects them in place of
	// Redrive.Filter. It is called on the operation's goroutine.
	Offsets []record.Offset
	Match   func(rec *record.Record, appended int64) bool
	// Value, if not nil, replaces the value of the messages.
	Value []byte
	// Total is the expected number of messages, if Match selects them.
	Total int64
}

// Operations holds a node's operations. The zero value is ready to use.
type Operations struct {
	mu      sync.Mutex
	all     []*Operation
	stopped bool

	// Verifying is held while a verification downloads objects, each of which it keeps in memory.
	Verifying sync.Mutex
	// Findings has what the verifications of package storage have found.
	Findings VerifyFindings
}

// Operation is a running or finished operation. It is safe for concurrent use.
type Operation struct {
	id       string
	node     Node
	spec     OperationSpec
	from, to *queues.Queue // Operation.to is nil if the operation deletes messages
	end      record.Offset // records from this offset on are ignored
	started  time.Time
	ended    chan struct{}
	changed  chan struct{} // receives a value when the state is set
	cancel   context.CancelFunc

	mu          sync.Mutex
	state       string // the state that was asked for, until Operation.finished is set
	done, again int64
	skipped     int64         // selected messages that were in flight
	seen        record.Offset // the offset that countAgain has reached
	finished    time.Time
	err         error
}

// Redrive moves messages from a queue to the end of another queue or a topic, waits for the end of
// the operation, and returns the number of messages moved. If ctx ends, the operation continues.
func (o *Operator) Redrive(ctx context.Context, name string, r *apitypes.Redrive) (int64, error) {
	if r.To == "" {
		return 0, Errorf(Invalid, "a redrive needs a destination")
	}
	op, err := o.StartOperation(ctx, name, &OperationSpec{Redrive: *r})
	if err != nil {
		return 0, err
	}
	select {
	case <-op.Ended():
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	op.mu.Lock()
	defer op.mu.Unlock()
	switch op.state {
	case apitypes.OperationFailed:
		return op.done, fmt.Errorf("the redrive failed after %d of its messages: %w", op.done, op.err)
	case apitypes.OperationAborted:
		return op.done, Errorf(Conflict, "the redrive ended after %d of its messages, of which %d were dead-lettered again", op.done, op.again)
	case apitypes.OperationStopped:
		return op.done, Errorf(Conflict, "a user stopped the redrive after %d of its messages", op.done)
	}
	return op.done, nil
}

// StartOperation starts an operation on a queue. The principal must be allowed to read the queue and to write to
// the destination. It is a Conflict if an operation already runs on the queue.
func (o *Operator) StartOperation(ctx context.Context, name string, spec *OperationSpec) (*Operation, error) {
	from, err := o.queue(access.Consume, name)
	if err != nil {
		return nil, err
	}
	op := &Operation{
		id: rand.Text()[:8], node: o.node, spec: *spec, from: from, started: time.Now(),
		ended: make(chan struct{}), changed: make(chan struct{}, 1), state: apitypes.OperationRunning,
	}
	if spec.To != "" {
		if err := o.Authorize(access.Produce, access.Topic, spec.To); err != nil {
			return nil, err
		}
		targets := o.broker.QueuesOf(o.Tenant, spec.To)
		if len(targets) == 0 {
			return nil, Errorf(NotFound, "no queue '%s' in vhost '%s'", spec.To, o.Tenant)
		}
		op.to = targets[0]
	}
	if err := cmp.Or(op.validate(), catchUp(ctx, from)); err != nil {
		return nil, err
	}
	runsOnQueue := func(other apitypes.Operation) bool {
		return other.Queue == from.Name() && (other.State == apitypes.OperationRunning || other.State == apitypes.OperationPaused)
	}
	others, _ := o.Operations(ctx) // a node that is down must not prevent redrives
	if from.Draining() == queues.DrainRuns || slices.ContainsFunc(others, runsOnQueue) {
		return nil, errOperationRuns(from)
	}
	log, err := from.Partition().Log()
	if err != nil {
		return nil, err
	}
	op.end = log.LastStable()
	op.seen = op.end
	switch s := &op.spec; {
	case s.Offsets != nil:
		s.Offsets = slices.Compact(slices.Sorted(slices.Values(s.Offsets)))
		s.Total = int64(len(s.Offsets))
	case s.Match == nil:
		s.Total = from.Stats().Ready
	}
	if op.spec.Max > 0 {
		op.spec.Total = min(op.spec.Total, op.spec.Max)
	}
	background, cancel := context.WithCancel(context.Background())
	op.cancel = cancel
	if err := o.node.Operations().add(op); err != nil {
		cancel()
		return nil, err
	}
	go op.run(background) //nolint:contextcheck // the operation outlives the request
	return op, nil
}

func errOperationRuns(q *queues.Queue) error {
	return Errorf(Conflict, "messages of '%s' are already being redriven or deleted: wait for that operation, or stop it", q.Name())
}

// validate checks the operation's specification, and compiles its filter.
func (op *Operation) validate() error {
	for _, q := range []*queues.Queue{op.from, op.to} {
		if q != nil && q.Partition().MirrorRefusal() != nil {
			return Errorf(Conflict, "the messages of '%s' cannot be changed: %w", q.Name(), q.Partition().MirrorRefusal())
		}
	}
	s := &op.spec
	switch {
	case op.to == op.from:
		return Errorf(Invalid, "a queue cannot be redriven to itself: the messages are in '%s' already", s.To)
	case op.from.IsStream():
		return Errorf(Conflict, "'%s' is a stream, whose messages cannot be moved or deleted one by one", op.from.Name())
	case s.Max < 0 || s.StopAfter < 0:
		return Errorf(Invalid, "max and stopAfter must not be negative")
	case s.Rate < 0 || s.Rate > maxOperationRate:
		return Errorf(Invalid, "rate must be 0 to %d", maxOperationRate)
	}
	for _, e := range s.Edits {
		if err := inspect.Change(e).Check(); err != nil {
			return Errorf(Invalid, "%w", err)
		}
	}
	if s.Match == nil && s.Filter != "" {
		match, err := inspect.ParseFilter(s.Filter)
		if err != nil {
			return Errorf(Invalid, "%w", err)
		}
		s.Match = func(rec *record.Record, _ int64) bool { return match(rec) }
	}
	return nil
}

func (all *Operations) add(op *Operation) error {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.stopped {
		return broker.ErrClosed
	}
	if slices.ContainsFunc(all.all, func(other *Operation) bool { return other.from == op.from && !other.hasEnded() }) {
		return errOperationRuns(op.from)
	}
	if len(all.all) >= maxOperations {
		i := slices.IndexFunc(all.all, (*Operation).hasEnded)
		if i < 0 {
			return Errorf(Conflict, "%d redrive or delete operations are already running", maxOperations)
		}
		all.all = slices.Delete(all.all, i, i+1)
	}
	all.all = append(all.all, op)
	return nil
}

// Stop ends the operations because the node stops, and refuses new ones. It waits until they have
// completed their batches in flight, or until ctx is done.
func (all *Operations) Stop(ctx context.Context) {
	all.mu.Lock()
	all.stopped = true
	all.mu.Unlock()
	for _, op := range all.list() {
		op.cancel()
	}
	for _, op := range all.list() {
		select {
		case <-op.ended:
		case <-ctx.Done():
		}
	}
}

// setState pauses, resumes or stops the operation. It returns false if the operation has ended.
func (op *Operation) setState(state string) bool {
	op.mu.Lock()
	defer op.mu.Unlock()
	if op.state != apitypes.OperationRunning && op.state != apitypes.OperationPaused {
		return false
	}
	op.state = state
	select {
	case op.changed <- struct{}{}:
	default:
	}
	return true
}

// Ended returns a channel that is closed when the operation has ended.
func (op *Operation) Ended() <-chan struct{} { return op.ended }

func (op *Operation) hasEnded() bool {
	select {
	case <-op.ended:
		return true
	default:
		return false
	}
}

func (op *Operation) run(ctx context.Context) {
	defer close(op.ended)
	defer op.cancel()
	work := op.copyMessages
	if op.canDrain() {
		work = op.drain
	}
	err := work(ctx)
	op.mu.Lock()
	defer op.mu.Unlock()
	op.err, op.finished = err, time.Now()
	switch {
	case err != nil:
		op.state = apitypes.OperationFailed
	case op.state == apitypes.OperationRunning, op.state == apitypes.OperationPaused:
		op.state = apitypes.OperationDone
	}
}

// canDrain reports whether the queue's shard can do the work. The shard neither selects nor edits
// messages, does not check or route their keys, and ignores the destination's length limit.
func (op *Operation) canDrain() bool {
	s := &op.spec
	if op.to == nil || op.from.Definition() == nil || s.Offsets != nil || s.Match != nil ||
		s.Value != nil || len(s.Edits) > 0 || s.Max > 0 || s.StopAfter > 0 {
		return false
	}
	to := writeRuleOf(op.to)
	return !to.isKinesis && !op.to.Partition().Limited() && (!to.fifo || writeRuleOf(op.from).fifo)
}

// wait returns when the timer, which may be nil, fires or the operation's state is set. It returns
// ErrClosed if the node stops.
func (op *Operation) wait(ctx context.Context, timer <-chan time.Time) error {
	select {
	case <-timer:
	case <-op.changed:
	case <-ctx.Done():
		return broker.ErrClosed
	}
	return nil
}

// currentState returns the state that was asked for.
func (op *Operation) currentState() string {
	op.mu.Lock()
	defer op.mu.Unlock()
	return op.state
}

// proceed waits until the given time and while the operation is paused. It reports whether the
// operation should continue.
func (op *Operation) proceed(ctx context.Context, due time.Time) (bool, error) {
	for op.node.State() == Serving {
		if op.spec.StopAfter > 0 {
			op.countAgain(ctx)
		}
		op.mu.Lock()
		if op.spec.StopAfter > 0 && op.again >= op.spec.StopAfter {
			op.state = apitypes.OperationAborted
		}
		state := op.state
		op.mu.Unlock()
		var timer <-chan time.Time
		if left := time.Until(due); state == apitypes.OperationRunning && left > 0 {
			timer = time.After(left)
		} else if state != apitypes.OperationPaused {
			return state == apitypes.OperationRunning, nil
		}
		if err := op.wait(ctx, timer); err != nil {
			return false, err
		}
	}
	return false, broker.ErrClosed
}

// countAgain counts the messages that were dead-lettered again since the operation started.
func (op *Operation) countAgain(ctx context.Context) {
	op.mu.Lock()
	defer op.mu.Unlock()
	if op.to == nil {
		return
	}
	log, err := op.from.Partition().Log()
	if err != nil { // the next call continues
		return
	}
	end := log.LastStable()
	err = inspect.Forward(ctx, op.from, op.seen, end, func(rec *record.Record, _ int64) bool {
		history, err := deadletter.Deaths(rec)
		if err == nil && len(history) > 0 && history[0].Queue == op.to.Name() && (len(history) > 1 || history[0].Count > 1) {
			op.again++
		}
		op.seen = rec.Offset + 1
		return true
	})
	if err == nil { // otherwise the next call continues
		op.seen = end
	}
}

func (op *Operation) describe(ctx context.Context) apitypes.Operation {
	op.countAgain(ctx)
	op.mu.Lock()
	defer op.mu.Unlock()
	d := apitypes.Operation{
		ID: op.id, Queue: op.from.Name(), To: op.spec.To, State: op.state, Done: op.done, Total: max(op.spec.Total, op.done),
		Again: op.again, Skipped: op.skipped, Rate: op.spec.Rate, Node: uint64(op.node.Broker().NodeID()), Started: op.started,
	}
	switch {
	case op.err != nil:
		d.Error = op.err.Error()
	case op.state == apitypes.OperationDone:
		d.Total = op.done
	case op.finished.IsZero() && op.state != apitypes.OperationPaused:
		d.State = apitypes.OperationRunning // the operation counts as running until the batch in flight is complete
	}
	return d
}
