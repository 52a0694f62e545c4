package redis

import (
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/intents"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/intent"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// The writes of a transaction are numbered steps. A commit that leaves steps for later also stores those, as the
// transaction's intent (multi_intent.go). If the session then cannot go on, a finisher runs them (multi_finish.go).

// steps is the progress of a running transaction. Outside a transaction it has the zero value.
type steps struct {
	enabled bool
	// exec numbers the session's transactions from 1, since the writes of earlier commands may still be in flight.
	exec  uint64
	queue []queued
	count uint32
	// The running command has the steps from first to before end.
	first, end uint32
	// gathered has the steps in the transaction's bundles and open batches, ascending.
	gathered []gatheredStep
	// overlapped is what the running command's commit completes, if other steps run at the same time. Otherwise it is empty.
	overlapped intent.Progress
	// sender is nil until a commit needs an intent.
	sender *intents.Transaction
	// delay is the temporary error that has halted the transaction, or nil.
	delay error
}

type gatheredStep struct {
	number uint32
	shard  record.ShardID
	// limited means that the step adds an entry to a stream that can be full.
	limited bool
}

// stepCount returns how many steps a command has. XREADGROUP has none, because its reply is its purpose. Nor has
// FLUSHALL, which would delete later keys.
func (q queued) stepCount() uint32 {
	switch c := q.command; {
	case !c.has(write) || c.has(blocking|keyspace):
		return 0
	case c.deletesKeys():
		return uint32(len(q.args) - 1)
	}
	return 1
}

func (c *command) deletesKeys() bool { return c.name == "del" || c.name == "unlink" }

// numberSteps numbers the steps of a transaction's commands.
func (s *session) numberSteps(queue []queued) steps {
	s.execs++
	x := steps{enabled: true, exec: s.execs, queue: queue}
	for i := range queue {
		queue[i].step, x.count = x.count, x.count+queue[i].stepCount()
	}
	return x
}

// enter notes the commands that are about to run.
func (x *steps) enter(commands []queued) {
	last := commands[len(commands)-1]
	x.first, x.end = commands[0].step, last.step+last.stepCount()
}

// gather notes that the running command's step is in the bundle for a shard.
func (x *steps) gather(id record.ShardID, limited bool) {
	if x.enabled {
		x.gathered = append(slices.Grow(x.gathered, int(min(x.count-x.first, 8))), gatheredStep{x.first, id, limited})
	}
}

// withBundle returns the steps that are done once the bundle for a shard has committed.
func (x *steps) withBundle(id record.ShardID) (p intent.Progress) {
	rest, end := x.gathered, x.first
	if n := len(rest); n > 0 {
		end = max(end, rest[n-1].number+1)
	}
	other := slices.IndexFunc(rest, func(g gatheredStep) bool { return g.shard != id })
	if other < 0 {
		return intent.Progress{Below: end}
	}
	p.Below, rest = rest[other].number, rest[other:]
	for n := p.Below; n < end; n++ {
		if len(rest) == 0 || rest[0].number != n || rest[0].shard == id {
			p.Steps = append(p.Steps, n)
		}
		if len(rest) > 0 && rest[0].number == n {
			rest = rest[1:]
		}
	}
	return p
}

func (x *steps) begun() bool { return x.sender.Phase() == intents.Begun }

// stepClient returns the client for a commit of the running command outside the bundles.
func (s *session) stepClient() (shard.Client, error) {
	x := &s.multi.steps
	if !x.enabled || x.first == x.end {
		return s.client(), nil
	}
	if len(x.overlapped.Steps) > 0 {
		return s.clientFor(x.overlapped)
	}
	if len(s.multi.bundles) > 0 {
		s.settle()
	}
	return s.clientFor(intent.Progress{Below: x.end})
}

// clientFor returns the client for a commit after which the given steps are done.
func (s *session) clientFor(p intent.Progress) (shard.Client, error) {
	x := &s.multi.steps
	switch {
	case s.multi.halted:
		return nil, errHalted
	case x.begun():
		return x.sender.Step(s.client(), p, nil), nil
	case p.Below == x.count: // the transaction's only commit
		return s.client(), nil
	}
	remaining, err := s.intentAfter(p)
	s.multi.noteFailure(err)
	if err != nil {
		return nil, err
	}
	if x.sender == nil {
		x.sender = s.server.opts.Broker.Intents.New()
	}
	return x.sender.Step(s.client(), p, remaining), nil
}

// commitSteps commits the transaction's bundles: one by one until the intent is stored, and then all at once. A
// stream that can be full comes first, so that its refusal leaves nothing written.
func (s *session) commitSteps(refusal error) {
	t, x := &s.multi, &s.multi.steps
	bundles := t.bundles
	if i := slices.IndexFunc(x.gathered, func(g gatheredStep) bool { return g.limited }); i >= 0 {
		first := slices.IndexFunc(bundles, func(b *shard.Bundle) bool { return b.Shard() == x.gathered[i].shard })
		bundles[0], bundles[first] = bundles[first], bundles[0]
	}
	t.bundles = nil
	if refusal == nil && t.halted {
		refusal = errSkipped
	}
	for ; len(bundles) > 1 && refusal == nil && !x.begun(); bundles = bundles[1:] {
		b := bundles[0]
		refusal = s.prepareBundle(b, nil)
		if refusal == nil {
			refusal = s.awaitStep(b.Commit)
			x.gathered = slices.DeleteFunc(x.gathered, func(g gatheredStep) bool { return g.shard == b.Shard() })
		}
	}
	prepared := bundles[:0]
	for _, b := range bundles {
		refusal = s.prepareBundle(b, refusal)
		if refusal == nil {
			prepared = append(prepared, b)
		}
	}
	x.gathered = x.gathered[:0]
	if len(prepared) == 0 {
		return
	}
	s.startSteps(func() {
		for _, b := range prepared {
			b.Commit(func(error) {}) // its parts report an error
		}
	})
}

// prepareBundle makes a bundle ready for its commit, or abandons it and returns why. refusal is an earlier bundle's.
func (s *session) prepareBundle(b *shard.Bundle, refusal error) error {
	var client shard.Client
	if refusal == nil {
		client, refusal = s.clientFor(s.multi.steps.withBundle(b.Shard()))
	}
	b.SetClient(client)
	if refusal != nil {
		b.Abandon(refusal)
	}
	return refusal
}

// startSteps calls start, which begins commits and must not block. A transaction with an intent waits for them at once,
// so on a single node it steps an idle loop itself (ADR 15), unless other transactions could share the commits.
func (s *session) startSteps(start func()) {
	if s.multi.steps.sender == nil || s.server.transactions.Load() > 1 || s.server.inCluster() {
		start()
		return
	}
	s.server.opts.Broker.HelpWith(start)
}

// awaitStep is session.await with startSteps.
func (s *session) awaitStep(do func(done func(error))) error {
	return s.await(func(done func(error)) { s.startSteps(func() { do(done) }) })
}

// beforeUnrecordedStep precedes the deletion of a stream, which is a command of the metadata group and cannot carry
// an intent. An empty commit in the stream's shard stores that, or shows that the transaction was not taken over.
func (s *session) beforeUnrecordedStep(st *stream) error {
	x := &s.multi.steps
	if !x.enabled || !x.begun() && x.end == x.count {
		return nil
	}
	client, err := s.clientFor(intent.Progress{Below: x.first})
	if err != nil {
		return err
	}
	return s.await(s.server.opts.Broker.NewBundle(client, st.part.Shard()).Commit)
}

// temporaryErrors are those after which a step can succeed later.
var temporaryErrors = []error{
	broker.ErrUnavailable, broker.ErrUnknownFate, broker.ErrNotLeader, broker.ErrAbandoned, broker.ErrClosed, broker.ErrBusy,
	broker.ErrDiskFull, broker.ErrNoRoom, broker.ErrMemoryLow, broker.ErrItemsFull, broker.ErrRejected, broker.ErrPolicy,
	broker.ErrStorage, broker.ErrBucket, broker.ErrPromoting, broker.ErrUnknownPartition, shard.ErrSchemaUnconfirmed,
	item.ErrClaimed, item.ErrTooMany, item.ErrSetFull, intent.ErrFenced, intent.ErrFull, budget.ErrClosed,
}

func isAny(err error, list []error) bool {
	return slices.ContainsFunc(list, func(e error) bool { return errors.Is(err, e) })
}

// errSkipped fails the writes that were gathered for a commit when their transaction was halted.
var errSkipped = errors.New("not done, because a later command of the transaction has failed")

// errDelayed is the reply to the steps that are left to a finisher. Its code must not be one on which clients retry.
var errDelayed = errors.New("the transaction has begun, and its remaining writes will follow: do not repeat it")

// explain halts a transaction after a temporary error, and returns the error for the reply.
func (t *transaction) explain(err error) error {
	x, cause := &t.steps, err
	switch {
	case err == nil || !x.enabled || errors.Is(err, errDelayed):
		return err
	case isAny(err, temporaryErrors):
		t.halt()
		if x.delay == nil {
			x.delay = err
		}
	case x.delay == nil || !errors.Is(err, errHalted) && !errors.Is(err, errSkipped):
		return err
	default:
		cause = x.delay
	}
	switch x.sender.Phase() {
	case intents.Begun:
		return fmt.Errorf("%w (%w)", errDelayed, cause)
	case intents.InDoubt:
		return broker.ErrUnknownFate
	default:
		return err
	}
}

// outcome is noteFailure and explain for a write that was not waited for. exec is that of its transaction, or 0.
func (t *transaction) outcome(exec uint64, err error) error {
	if err == nil || t.steps.enabled && exec != t.steps.exec {
		return err
	}
	t.noteFailure(err)
	return t.explain(err)
}

// endSteps waits for the writes of a transaction that has an intent. After a temporary error it leaves the remaining
// steps to a finisher, together with the exclusive locks.
func (s *session) endSteps(locks *transactionLocks) {
	x := &s.multi.steps
	if x.sender == nil {
		return
	}
	s.settle()
	switch {
	case s.finishing != nil:
		s.finishing.delay, s.finishing.halted = x.delay, s.multi.halted
	case x.delay != nil && x.sender.Phase() != intents.Preparing:
		x.sender.Abandon(locks.handOver())
	default:
		x.sender.End(x.count)
	}
}
