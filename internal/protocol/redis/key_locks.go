package redis

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/keylocks"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// A transaction can take several commits. Locks keep other clients from acting in between (ADR 29):
//
//   - A command outside a transaction takes shared locks on its strings and sorted sets, or on the stream whose entries
//     it changes or reads. A stream stays locked until the session has settled, because those writes are pipelined.
//   - DEL of a stream or of several keys locks them exclusively. So does a read of several keys that fails as a snapshot (snapshot.go).
//   - A transaction locks exclusively the strings and sorted sets that it uses, and the streams that it watches,
//     or reads before a write. It shares the other streams that it uses, so that such transactions still share their commits.
//   - A transaction never takes a lock after it has released one, so the outcome is that of some serial order.

// locksKeys reports whether a command can use a string or a sorted set.
func (c *command) locksKeys() bool {
	return !c.onlyForStreams() && (c.keys.step != 0 || c.keys.of != nil)
}

// changesEntries reports whether a command adds entries to the stream in its first argument, or removes some.
func (c *command) changesEntries() bool {
	return c.onlyForStreams() && c.has(prompt) && (c.needs == access.Produce || c.needs == access.Delete)
}

// readsStream reports whether a command reads a stream and never blocks.
func (c *command) readsStream() bool {
	return c.onlyForStreams() && c.has(readonly) && !c.has(blocking)
}

// runOnStream is session.run for a command outside a transaction for which readsStream is true.
func (s *session) runOnStream(c *command, args [][]byte) {
	s.settle()
	for _, name := range c.keysOf(args) {
		s.readKeys = append(s.readKeys, keylocks.KeyOf(s.tenant, name))
	}
	if s.failed(s.share(s.readKeys...)) {
		s.readKeys = s.readKeys[:0]
		return
	}
	s.run(c, args)
	s.releaseReadKeys()
}

// releaseReadKeys ends the locks of runOnStream. A reply must call it before it waits for the client.
func (s *session) releaseReadKeys() {
	s.server.keyLocks.Unshare(s.readKeys...)
	s.readKeys = s.readKeys[:0]
}

// runLocked is session.run for a command outside a transaction for which locksKeys is true.
func (s *session) runLocked(c *command, args [][]byte) {
	keys := make([]keylocks.Key, 0, 4)
	for _, name := range c.keysOf(args) {
		keys = append(keys, keylocks.KeyOf(s.tenant, name))
	}
	several := len(keys) > 1
	exclusive := several && c.has(write)
	if !several && c.deletesKeys() { // it must not fail the transactions that write to a stream
		_, is := s.server.find(s.tenant, args[1])
		exclusive = is == isStream
	}
	if exclusive || !s.runShared(c, args, keys, several && c.has(readonly)) {
		s.runExclusively(c, args, slices.Clone(keys))
	}
}

// runShared runs a command with shared locks, and reports whether it has replied. A snapshot gives up if its keys keep changing.
func (s *session) runShared(c *command, args [][]byte, keys []keylocks.Key, asSnapshot bool) bool {
	if s.failed(s.share(keys...)) {
		return true
	}
	defer s.server.keyLocks.Unshare(keys...)
	if !asSnapshot {
		s.run(c, args)
		return true
	}
	for range snapshotAttempts {
		if s.runIfUnchanged(c, args) {
			return true
		}
	}
	return false
}

// runExclusively runs a command while the Redis clients of all nodes wait for its keys. It reorders keys.
func (s *session) runExclusively(c *command, args [][]byte, keys []keylocks.Key) {
	slices.Sort(keys)
	locks, distinct := s.server.keyLocks, slices.Compact(keys)
	hold := locks.TryLock(distinct, nil)
	if hold == nil && s.failed(s.awaitKeys(func() { hold = locks.Lock(distinct, nil) }, func() { hold.Close() })) {
		return
	}
	l := &transactionLocks{hold: hold}
	defer s.unlockTransaction(l)
	if c.deletesKeys() && len(keys) > 1 {
		s.runAsTransaction(queued{command: c, args: args}, l)
	} else {
		s.run(c, args)
	}
}

// runAsTransaction runs a command with several steps outside MULTI.
func (s *session) runAsTransaction(q queued, l *transactionLocks) {
	s.settle()
	if s.server.inCluster() && s.failed(s.admit()) {
		return
	}
	watched, queue := s.multi.watched, []queued{q}
	s.multi = transaction{steps: s.numberSteps(queue)}
	s.runCommands(queue, l)
	s.multi.watched = watched
}

// joinsBundle reports whether a write is known to commit with the transaction's bundle.
func (s *session) joinsBundle(q queued) bool {
	if !q.command.has(prompt) || q.command.onlyForStreams() {
		return q.command.has(prompt)
	}
	_, is, _ := s.find(q.args[1]) // the command reports an error
	return is == isStream
}

// runOnEntries is session.run for a command outside a transaction for which changesEntries is true. Its key is not in
// s.sharedKeys while it runs, because it may settle before it writes.
func (s *session) runOnEntries(c *command, args [][]byte) {
	key := keylocks.KeyOf(s.tenant, args[1])
	if n := len(s.sharedKeys); n > 0 && s.sharedKeys[n-1] == key {
		s.sharedKeys = s.sharedKeys[:n-1]
	} else if s.failed(s.share(key)) {
		return
	}
	s.run(c, args)
	s.sharedKeys = append(s.sharedKeys, key)
}

// share returns when the session has shared locks on keys. After an error it has none, and the connection ends.
func (s *session) share(keys ...keylocks.Key) error {
	locks := s.server.keyLocks
	if locks.TryShare(keys...) {
		return nil
	}
	return s.awaitKeys(func() { locks.Share(keys...) }, func() { locks.Unshare(keys...) })
}

// awaitKeys calls lock once the session may wait, and unlock if it then returns an error.
func (s *session) awaitKeys(lock, unlock func()) error {
	s.leavePoller()
	// The holder may wait for this session's shared keys, or for the memory of its replies.
	s.settle()
	if s.mayWriteInPieces() && !s.peer.flush() {
		return broker.ErrAbandoned
	}
	clock := s.server.opts.Clock
	began := clock.Mono()
	lock()
	if s.server.inCluster() && clock.Mono()-began >= shard.AbandonDelay && s.client() != nil && s.checkAbandoned() {
		unlock()
		return broker.ErrAbandoned
	}
	return nil
}

// transactionLocks is the keys of one transaction.
type transactionLocks struct {
	// exclusive is ordered by last, which has the index of each key's last command: -1 if it is only watched.
	exclusive, shared []keylocks.Key
	last              []int
	// writesStreams is set if the transaction changes entries. It then keeps all keys until its bundles have committed.
	writesStreams bool
	// hold is nil if there are no exclusive keys.
	hold *keylocks.Hold
	// waited is set if the keys were not free.
	waited bool
}

type keyUse struct {
	key     keylocks.Key
	command int
}

// planLocks returns the locks that a transaction needs. One that watches nothing and uses one string or sorted set in one
// step is atomic for that key, so it shares the lock, and with that its commit. But a write after XADD or PUBLISH is
// exclusive, because the message's receiver may look for it at once. So is one that replaces a value after any other
// write, because a finisher may have to run it.
func (s *session) planLocks(t *transaction) *transactionLocks {
	var uses []keyUse
	for _, w := range t.watched {
		uses = append(uses, keyUse{keylocks.KeyOf(s.tenant, w.key), -1})
	}
	l, exclusive := new(transactionLocks), len(uses) > 0
	lastChange, notified, wrote := -1, false, false
	for at, q := range t.queue {
		if q.command.changesEntries() || q.command.locksKeys() && q.command.has(write) {
			lastChange = at
		}
	}
	var n int // commands in the present step
	for at := 0; at < len(t.queue); at += n {
		q := t.queue[at]
		n = max(setCommandsAt(t.queue[at:]), 1)
		notified = notified || q.command.name == "xadd" || q.command.onChannels == access.Produce
		switch c := q.command; {
		case c.changesEntries(), c.locksKeys() && c.has(write) && s.joinsBundle(q):
			l.shared, l.writesStreams = append(l.shared, keylocks.KeyOf(s.tenant, q.args[1])), true
		case c.locksKeys(), at < lastChange && c.onlyForStreams() && c.has(readonly):
			exclusive = exclusive || c.onlyForStreams() || notified && lastWrite(t.queue[at:at+n]) >= 0 ||
				wrote && slices.ContainsFunc(t.queue[at:at+n], func(q queued) bool { return q.command.replacesValue() })
			for _, name := range c.keysOf(q.args) {
				uses = append(uses, keyUse{keylocks.KeyOf(s.tenant, name), at})
			}
		case c.onlyForStreams() && c.has(readonly):
			for _, name := range c.keysOf(q.args) {
				l.shared = append(l.shared, keylocks.KeyOf(s.tenant, name))
			}
		}
		wrote = wrote || lastWrite(t.queue[at:at+n]) >= 0
	}
	l.shared = slices.Compact(l.shared)
	switch {
	case len(uses) == 0:
	case len(uses) == 1 && !exclusive && !slices.Contains(l.shared, uses[0].key):
		l.shared = append(l.shared, uses[0].key)
	default:
		l.setExclusive(uses)
	}
	return l
}

func (l *transactionLocks) setExclusive(uses []keyUse) {
	seen := map[keylocks.Key]bool{}
	for _, u := range slices.Backward(uses) {
		if !seen[u.key] {
			l.exclusive, l.last, seen[u.key] = append(l.exclusive, u.key), append(l.last, u.command), true
		}
	}
	slices.Reverse(l.exclusive)
	slices.Reverse(l.last)
	l.shared = slices.DeleteFunc(l.shared, func(key keylocks.Key) bool { return seen[key] })
}

// lockTransaction returns when a transaction has memory for its reply, and its keys. It waits for the memory first, so
// that other clients can use the keys meanwhile. Unless it fails, the caller must call unlockTransaction.
func (s *session) lockTransaction(t *transaction) (*transactionLocks, error) {
	if err := s.reserveTransaction(t.queue); err != nil {
		return nil, err
	}
	l, locks := s.planLocks(t), s.server.keyLocks
	lock := func() { locks.Share(l.shared...) }
	if len(l.exclusive) > 0 {
		l.hold, lock = locks.TryLock(l.exclusive, l.shared), func() { l.hold = locks.Lock(l.exclusive, l.shared) }
	}
	if l.hold != nil || len(l.exclusive) == 0 && locks.TryShare(l.shared...) {
		return l, nil
	}
	l.waited = true
	if err := s.awaitKeys(lock, func() { s.unlockTransaction(l) }); err != nil {
		return nil, err
	}
	if err := s.reserveTransaction(t.queue); err != nil { // awaitKeys has released the memory
		s.unlockTransaction(l)
		return nil, err
	}
	return l, nil
}

// releaseBefore releases the exclusive keys that no command from the given index on uses. l may be nil.
func (l *transactionLocks) releaseBefore(command int) {
	if l == nil || l.writesStreams {
		return
	}
	if n, _ := slices.BinarySearch(l.last, command); n > 0 {
		l.last = l.last[n:]
		l.hold.Keep(len(l.last))
	}
}

// handOver returns the function that releases the exclusive keys, which unlockTransaction then does not.
func (l *transactionLocks) handOver() (release func()) {
	if l.hold == nil {
		return func() {}
	}
	release, *l = l.hold.Close, transactionLocks{}
	return release
}

// unlockTransaction releases a transaction's keys once its writes have committed. It waits for those only if other clients
// are excluded meanwhile.
func (s *session) unlockTransaction(l *transactionLocks) {
	if l.hold == nil {
		s.sharedKeys = append(s.sharedKeys, l.shared...)
		return
	}
	if l.writesStreams {
		s.settle()
	}
	l.hold.Close()
}
