package intents

import (
	"errors"
	"slices"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/intent"
)

// Phase says whether a transaction will be finished after a failure.
type Phase uint8

const (
	// Preparing means that no intent is stored.
	Preparing Phase = iota
	// InDoubt means that the outcome of the first commit is unknown. No further step may be sent.
	InDoubt
	// Begun means that the intent is stored.
	Begun
)

// Transaction commits the steps of one transaction. Until it has Begun, only one step may be in flight.
type Transaction struct {
	intents *Intents
	id      intent.ID
	epoch   uint32
	// progressed is called for each step of a finisher.
	progressed func()

	mu    sync.Mutex
	phase Phase
	home  record.ShardID
	// recorded has the steps that the shards have recorded, and others the shards with a record, without the home shard.
	recorded intent.Progress
	others   []record.ShardID
}

// New returns a transaction, on which the caller must call End or Abandon.
func (x *Intents) New() *Transaction {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.last++
	id := intent.ID{Sender: intent.Sender{Node: x.node.ID, Incarnation: x.incarnation()}, Number: x.last}
	x.active[id] = struct{}{}
	return &Transaction{intents: x, id: id}
}

// Phase returns the present phase. A nil transaction is Preparing.
func (t *Transaction) Phase() Phase {
	if t == nil {
		return Preparing
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.phase
}

// Has reports whether a shard has recorded that a step must not run again.
func (t *Transaction) Has(step uint32) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.recorded.Has(step)
}

// Step returns the client with which to propose one command or bundle, whose commit is the given progress. While the
// transaction is Preparing, remaining must describe the other steps. The errors of the proposal then include
// intent.ErrFull, and in any phase intent.ErrFenced.
func (t *Transaction) Step(client shard.Client, p intent.Progress, remaining []byte) shard.Client {
	if t.Phase() == Begun {
		client = shard.NoClient // the transaction runs to its end even if its client has gone
	}
	return &step{t, client, p, remaining}
}

// step implements shard.Step.
type step struct {
	t         *Transaction
	client    shard.Client
	progress  intent.Progress
	remaining []byte
}

func (s *step) Gone() bool { return s.client != nil && s.client.Gone() }

func (s *step) HeaderSize() int { return 32 + 3*len(s.progress.Steps) + len(s.remaining) }

func (s *step) AppendHeader(dst []byte, id record.ShardID) []byte {
	t := s.t
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.phase == Preparing {
		t.home = id
	}
	c := intent.Step{ID: t.id, Record: intent.Record{Home: t.home, Epoch: t.epoch, Progress: s.progress, Intent: s.remaining}}
	return c.AppendTo(dst)
}

func (s *step) Recorded(id record.ShardID) {
	t := s.t
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.phase == Preparing {
		t.phase = Begun
		t.intents.begun.Add(1)
		if fault.On(fault.IntentClearedEarly) {
			t.intents.propose(id, &intent.Clear{IDs: []intent.ID{t.id}}, func(*intent.Record, error) {})
		}
	}
	if t.progressed != nil {
		t.progressed()
	}
	t.recorded.Add(s.progress)
	if id != t.home && !slices.Contains(t.others, id) {
		t.others = append(t.others, id)
	}
}

func (s *step) Failed(_ record.ShardID, err error) {
	t := s.t
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.phase == Preparing && errors.Is(err, replica.ErrUnknown) {
		t.phase = InDoubt
	}
}

// End ends a transaction that has no step in flight, and has run all the given number of steps unless it is Preparing.
// It blocks for a commit only if a step had nothing to commit and no later one has recorded that, because a finisher
// would run it again.
func (t *Transaction) End(steps uint32) {
	x := t.intents
	if t.phase == Preparing {
		x.deactivate(t.id)
		return
	}
	if t.recorded.Below+uint32(len(t.recorded.Steps)) != steps {
		answered := make(chan struct{})
		x.propose(t.home, &intent.Clear{IDs: []intent.ID{t.id}}, func(*intent.Record, error) { close(answered) })
		clock.Receive(x.node.Clock, answered)
	}
	x.clear(&clearing{id: t.id, home: t.home, others: t.others})
}

// Abandon leaves a transaction that is not Preparing to this node's finisher. It calls release when that has finished
// it, or when it has stalled. release runs on any goroutine, and must not block.
func (t *Transaction) Abandon(release func()) {
	x := t.intents
	w := newWait(x.node.Clock, release)
	(&takeover{intents: x, id: t.id, home: t.home, progressed: w.progress, finished: w.end}).attempt()
}
