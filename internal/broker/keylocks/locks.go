package keylocks

import (
	"math/bits"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
)

// Key identifies a lock. Names with the same Key merely share their lock.
type Key uint64

// KeyOf returns the lock of a tenant's name. Nodes exchange the result, so it must never change.
func KeyOf(tenant string, name []byte) Key {
	return Key(xxhash.Sum64(name) ^ bits.RotateLeft64(xxhash.Sum64String(tenant), 1))
}

// Options configures Locks.
type Options struct {
	Node  record.NodeID
	Clock clock.Clock
	// Others returns the other members in the order of their ids, or none unless all of them understand the messages.
	Others func() []record.NodeID
	// Overlap reports that a transaction of another node may not have excluded this node's clients, because the two
	// were disconnected. It must not block.
	Overlap func(node record.NodeID)
	// Absent reports that this node has used locks without a connection to another. It must not block, and is not called
	// for that node again before it has called done.
	Absent func(node record.NodeID, a Absence, done func())
	// Orphaned reports that a node's connection has ended while it held locks here. They stay until
	// release is called, so that their transactions can be finished first. It must neither block nor call release itself.
	Orphaned func(node record.NodeID, release func())
}

// Locks holds the locks of one node. It is safe for concurrent use. A method that blocks may be called only by a
// caller that holds no key.
type Locks struct {
	o       Options
	started time.Duration

	mu    sync.Mutex
	table table
	// holds has this node's exclusive requests, and lastID is the id of the latest.
	holds  map[uint64]*Hold
	lastID uint64
	// anyUse covers the locks of this node's clients, and exclusiveUse their exclusive ones.
	anyUse, exclusiveUse activity
	// watching is set while a timer for publishAbsences runs.
	watching bool

	links Links
	peers map[record.NodeID]*peer
	// exchanged is set once this node has sent or received a message, or has skipped a node.
	exchanged bool
	closed    bool
	// outbox has the messages that wait for Locks.unlock. One goroutine at a time is sending.
	outbox  []outgoing
	sending bool
}

// New returns the locks of a node that has no connections yet.
func New(o Options) *Locks {
	return &Locks{o: o, started: o.Clock.Mono(), table: table{}, holds: map[uint64]*Hold{}, peers: map[record.NodeID]*peer{}}
}

// TryShare takes shared locks on all keys if none needs a wait, and reports whether it did. A key may be repeated. It
// does not block.
func (l *Locks) TryShare(keys ...Key) bool {
	if len(keys) == 0 {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.table.free(keys, false) {
		return false
	}
	l.table.take(keys, false)
	l.noteUse(len(keys))
	return true
}

// Share is like TryShare, but blocks until it has the keys.
func (l *Locks) Share(keys ...Key) {
	granted := make(chan struct{})
	r := &request{shared: append([]Key(nil), keys...), granted: func() { close(granted) }} // a copy, so that keys stays on the stack
	l.mu.Lock()
	l.noteUse(len(keys))
	l.table.enqueue(r)
	l.mu.Unlock()
	clock.Receive(l.o.Clock, granted)
}

// Unshare releases shared locks, which may have been taken by several calls. It does not block.
func (l *Locks) Unshare(keys ...Key) {
	if len(keys) == 0 {
		return
	}
	now := l.o.Clock.Mono()
	l.mu.Lock()
	defer l.unlock()
	l.table.release(keys)
	l.anyUse.end(len(keys), now)
}

// Count returns the number of keys that are locked at this node, and of the places in their queues.
func (l *Locks) Count() (keys, waiting int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, q := range l.table {
		waiting += len(q.waiting)
	}
	return len(l.table), waiting
}

// activity tells when locks were last in use.
type activity struct {
	running int
	// ended is the monotonic time of the latest release, if used is set.
	ended time.Duration
	used  bool
}

func (a *activity) end(n int, now time.Duration) {
	a.running, a.ended, a.used = a.running-n, max(a.ended, now), true
}

// idleFor returns the time since the latest use.
func (a *activity) idleFor(now time.Duration) time.Duration {
	switch {
	case a.running > 0:
		return 0
	case a.used:
		return max(now-a.ended, 0)
	}
	return never
}
