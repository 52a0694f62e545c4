package intents

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/intent"
)

const (
	// clearDelay is the period in which finished transactions gather for one command that clears them.
	clearDelay = 50 * time.Millisecond
	// A shard with records looks for orphans every watchPeriod. A transaction is one once its node has been absent for absence.
	watchPeriod = 250 * time.Millisecond
	absence     = 2 * time.Second
	// A finisher that has failed waits between firstRetry and lastRetry, longer each time.
	firstRetry = 100 * time.Millisecond
	lastRetry  = 5 * time.Second
	// arrivalTime is allowed for a first commit that was under way when its node's connection ended.
	arrivalTime = time.Second
)

// StallTime is how long clients wait for a transaction that commits no step. A full disk can delay it without end, and
// they must be able to make room.
const StallTime = 30 * time.Second

// Finisher runs the steps of an intent that t has not committed, and calls done. After an error it is called again
// later. It must not block.
type Finisher func(t *Transaction, intent []byte, done func(error))

// Intents runs and finishes the transactions of one node. All methods may be called from any goroutine.
type Intents struct {
	node *shard.Node
	// incarnation returns this node's.
	incarnation func() uint64
	begun       atomic.Int64
	finished    atomic.Int64

	mu       sync.Mutex
	finisher Finisher // nil before Start
	last     uint64   // number of the latest transaction
	// active has the transactions that this node runs or finishes, until their records are cleared.
	active map[intent.ID]struct{}
	clears map[record.ShardID]*clearQueue
}

// New returns the intents of a node, and the constructor of each shard's component.
func New(n *shard.Node, incarnation func() uint64) (*Intents, func(*shard.Shard) shard.Component) {
	x := &Intents{node: n, incarnation: incarnation, active: map[intent.ID]struct{}{}, clears: map[record.ShardID]*clearQueue{}}
	// The recovery of a lost metadata group can repeat an incarnation, whose numbers must still be above its floors.
	x.last = uint64(max(n.Clock.Now().UnixMicro(), 0))
	n.RegisterQuery(func() shard.Query { return new(listQuery) })
	return x, func(s *shard.Shard) shard.Component { return &component{intents: x, shard: s, state: intent.New()} }
}

// Counts returns how many transactions of this node have stored an intent, and how many interrupted ones it has finished.
func (x *Intents) Counts() (begun, finished int64) { return x.begun.Load(), x.finished.Load() }

// propose proposes a command of this package.
func (x *Intents) propose(id record.ShardID, c intent.Command, done func(*intent.Record, error)) {
	if x.node.Shard(id) == nil { // it was added after this node's last barrier
		done(nil, shard.UnavailableError(false))
		return
	}
	x.node.Proposer(id).ProposeOwn(shard.KindIntent, intent.Encode(c), func(result any, err error) {
		r, _ := result.(*intent.Record)
		done(r, err)
	})
}

func (x *Intents) deactivate(id intent.ID) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.active, id)
}
