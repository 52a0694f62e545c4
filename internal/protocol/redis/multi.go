package redis

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// transaction is the commands between MULTI and EXEC.
type transaction struct {
	begun, running bool
	// started is the monotonic time at which EXEC started its latest command.
	started time.Duration
	// authorizedAt is the broker's AccessVersion at MULTI.
	authorizedAt uint64
	// spoiled is set if a queued command was refused, so that EXEC fails.
	spoiled bool
	// removed is set once the reply holds members that may no longer be in their sorted set.
	removed bool
	// admitted is set while a transaction runs that has passed admitTransaction. halted is set once the
	// server has refused or failed one of a transaction's commands.
	admitted, halted bool

	queue   []queued
	bytes   int
	watched []watched
	// bundles gather the writes of a running transaction, one for each shard.
	bundles []*shard.Bundle
	// writesLater is set until the last write has run.
	writesLater bool

	// guard is the watched key that the running command must find unchanged, and conflict is set if it has not.
	guard    *watched
	conflict bool

	read  readSet
	steps steps
}

// queued is a command that waits for EXEC.
type queued struct {
	command *command
	args    [][]byte
	// step is the number of the command's first step, or of the next command's if it has none.
	step uint32
}

// watched is a key and what it held when it was first watched.
type watched struct {
	key []byte
	was state
	// topics and items are the versions of all topics, and of the items in the key's shard.
	topics, items uint64
}

// watchKey records the present state of a key. It reads the versions first, so that they miss no later change.
func (s *session) watchKey(key []byte) (watched, error) {
	b := s.server.opts.Broker
	h, err := b.Items.History(s.itemKey(key))
	if err != nil {
		return watched{}, err
	}
	w := watched{key: bytes.Clone(key), topics: b.Metadata.TopicsVersion(), items: h.Now}
	w.was, err = s.stateOf(key)
	return w, err
}

// watchedChanged reports whether a key has changed since it was watched. A key that is absent both times has changed if
// it has existed in between.
func (s *session) watchedChanged(w *watched) (bool, error) {
	if err := s.refreshKey(w.key); err != nil {
		return false, err
	}
	now, err := s.stateOf(w.key)
	if err != nil || now != w.was || now != (state{}) {
		return now != w.was, err
	}
	b := s.server.opts.Broker
	h, err := b.Items.History(s.itemKey(w.key))
	return h.Written > w.items || b.Metadata.DeletedSince(s.tenant, string(w.key), w.topics), err
}

// state is enough of a key's state to detect a change.
type state struct {
	part           *shard.Partition
	logStart, high record.Offset
	stable         record.Offset
	length         int64
	expires        record.LogTime // of a stream
	version        uint64         // of a value
	revision       uint64         // of a sorted set
}

func (s *session) stateOf(key []byte) (state, error) {
	st, is, err := s.find(key)
	if is.isValue() && err == nil {
		var i *item.Item
		i, err = s.value(key)
		if i != nil {
			return state{version: i.Version, revision: i.Set.Revision}, nil
		}
	}
	if st == nil || st.part == nil {
		return state{}, err
	}
	log, err := st.part.Log()
	if err != nil {
		return state{}, err
	}
	b := log.Bounds()
	expires, _, err := s.expiry(key)
	return state{part: st.part, logStart: b.Start, high: b.High, stable: b.Stable, length: b.Len, expires: expires}, err
}

func multi(s *session, _ [][]byte) {
	if s.multi.begun {
		s.Error("ERR MULTI calls can not be nested")
		return
	}
	s.multi.begun, s.multi.authorizedAt = true, s.server.opts.Broker.Metadata.AccessVersion()
	s.ok()
}

// enqueue keeps a command for EXEC.
func (s *session) enqueue(c *command, args [][]byte) {
	t := &s.multi
	length := 0
	for _, a := range args {
		length += len(a)
	}
	size := length + 64 + 32*len(args)
	if len(t.queue) == maxQueued || t.bytes+size > maxQueuedBytes {
		t.spoiled = true
		s.Error("ERR the transaction is too large")
		return
	}
	q, text := queued{command: c, args: make([][]byte, len(args))}, make([]byte, 0, length)
	for i, a := range args {
		text = append(text, a...)
		if a != nil {
			q.args[i] = text[len(text)-len(a) : len(text) : len(text)]
		}
	}
	if t.queue == nil {
		t.queue = make([]queued, 0, 4)
	}
	t.bytes += size
	t.queue = append(t.queue, q)
	s.Simple("QUEUED")
}

func execCommand(s *session, _ [][]byte) {
	t := s.multi
	if !t.begun {
		s.Error("ERR EXEC without MULTI")
		return
	}
	s.multi = transaction{}
	if t.spoiled {
		s.Error("EXECABORT Transaction discarded because of previous errors.")
		return
	}
	locks, err := s.lockTransaction(&t)
	if s.failed(err) {
		return
	}
	defer s.unlockTransaction(locks)
	s.awaitExpiries(t.queue)
	if len(t.watched) > 0 {
		unlock, err := s.lockWatchers()
		if s.failed(err) {
			return
		}
		defer unlock()
	}
	for i := range t.watched {
		changed, err := s.watchedChanged(&t.watched[i])
		if s.failed(err) {
			return
		}
		if changed {
			s.NullArray()
			return
		}
	}
	s.sendAll()
	s.multi.steps = s.numberSteps(t.queue)
	release, refused := s.admitExec(&t, locks)
	if refused != "" {
		s.abortTransaction(refused)
		return
	}
	defer release()
	if len(t.watched) == 0 && readsValues(t.queue) {
		s.runSnapshot(t.queue)
		return
	}
	for _, w := range t.watched {
		s.multi.read.noteStream(w.was.part, w.key, w.was.stable)
	}
	s.multi.guard = t.firstGuard()
	began := s.server.opts.Clock.Mono()
	s.runTransaction(t.queue, locks)
	s.server.noteDuration(s.server.opts.Clock.Mono() - began)
}

// abortTransaction answers a refused EXEC, and discards the transaction and its watched keys.
func (s *session) abortTransaction(refused string) {
	s.multi = transaction{}
	s.Error("EXECABORT Transaction discarded because of: " + strings.TrimPrefix(refused, "ERR "))
}

// runTransaction runs the commands of a transaction, and writes the reply of EXEC. Unless locks is nil, it releases
// the keys that the remaining commands do not use.
func (s *session) runTransaction(queue []queued, locks *transactionLocks) {
	mark := len(s.B)
	s.Array(len(queue))
	if !s.runCommands(queue, locks) { // lockWatchers has left no gaps before mark
		s.B = s.B[:mark]
		s.NullArray()
	}
}

// runCommands is runTransaction without the reply's header. It returns false if a watched key has changed, and
// nothing was written.
func (s *session) runCommands(queue []queued, locks *transactionLocks) (ran bool) {
	t, last := &s.multi, lastWrite(queue)
	s.server.transactions.Add(1)
	defer s.server.transactions.Add(-1)
	t.running, t.started = true, s.server.opts.Clock.Mono()
	var n int // commands in the present step
	for at := 0; at < len(queue); at += n {
		if t.steps.delay == nil { // or else a finisher needs them
			locks.releaseBefore(at)
		}
		n = s.overlapStrings(queue[at:])
		if n > 0 {
			continue
		}
		n, t.writesLater = max(setCommandsAt(queue[at:]), 1), at <= last
		t.steps.enter(queue[at : at+n])
		if queue[at].command.onSet != nil {
			s.runSetCommands(queue[at : at+n])
		} else {
			s.run(queue[at].command, queue[at].args)
		}
		t.guard = nil
		if t.conflict {
			break
		}
		if q := queue[at]; len(t.read.strings) > 0 && lastWrite(queue[at:at+n]) >= 0 {
			t.read.forgetStrings(q.command.keysOf(q.args)...)
		}
		s.reserveWritten()
	}
	if t.steps.delay == nil {
		locks.releaseBefore(len(queue))
	}
	t.writesLater, t.steps.first, t.steps.end = false, t.steps.count, t.steps.count
	s.commit()
	s.endSteps(locks)
	ran, s.multi = !t.conflict, transaction{}
	return ran
}

// lastWrite returns the index of a transaction's last write, or -1.
func lastWrite(queue []queued) int {
	for i, q := range slices.Backward(queue) {
		if q.command.has(write) {
			return i
		}
	}
	return -1
}

// reserveWritten reserves memory for the replies of a running transaction.
func (s *session) reserveWritten() {
	if !s.reserveAtOnce(0) {
		_ = s.memory.Await(s.cost(0)) // the transaction runs to its end even if the client has gone
	}
}

// runBriefly runs one command of a transaction after the EXEC reply has reached its size limit.
// The transaction must run to its end, so the command still runs, but an error replaces its
// reply if that reply exceeds briefReply bytes.
func (s *session) runBriefly(c *command, args [][]byte) {
	lastGap := func() int {
		if len(s.gaps) == 0 {
			return -1
		}
		return s.gaps[len(s.gaps)-1].at
	}
	mark, gaps, last := len(s.B), len(s.gaps), lastGap()
	c.run(s, args)
	// If s.gaps has changed, the command is a write with a short reply, and the saved buffer
	// position may be stale.
	if len(s.B)-mark > briefReply && len(s.gaps) == gaps && lastGap() == last {
		s.B = s.B[:mark]
		s.Error("ERR the command has run, but the reply of EXEC is too large: use smaller transactions")
	}
}

// bundle returns the transaction's bundle of writes for a partition's shard, nil outside a
// transaction.
func (s *session) bundle(p *shard.Partition) *shard.Bundle {
	t := &s.multi
	if !t.running {
		return nil
	}
	i := slices.IndexFunc(t.bundles, func(b *shard.Bundle) bool { return b.Shard() == p.Shard() })
	if i < 0 {
		i, t.bundles = len(t.bundles), append(t.bundles, s.server.opts.Broker.NewBundle(s.client(), p.Shard()))
	}
	return t.bundles[i]
}

// commit submits all pending writes.
func (s *session) commit() {
	s.sendAll()
	if !s.multi.steps.enabled {
		return
	}
	var refusal error
	if s.abandoned {
		refusal = broker.ErrAbandoned
	}
	s.commitSteps(refusal)
}

// lockWatchers takes a lock that excludes all other transactions with WATCH, so that two of
// them cannot both pass their checks and then write. Across nodes, the lock is a replicated
// key-value item that expires if its holder fails.
func (s *session) lockWatchers() (unlock func(), err error) {
	s.settle()
	s.server.watchers.Lock()
	b, key := s.server.opts.Broker, item.Key{Tenant: s.tenant, Table: itemTable + " locks", Name: "watch"}
	var held *item.Item
	unlock = func() {
		s.settle()
		if held != nil {
			b.Items.PutItem(shard.NoClient, &item.Put{Key: key, Was: held.Version, Delete: true}, true, func(*item.Item, error) {})
		}
		s.server.watchers.Unlock()
	}
	for b.Replicated(record.MetadataShard) && held == nil {
		err := s.await(func(done func(error)) {
			b.Items.ForceItem(s.client(), &item.Put{Key: key, Ends: record.LogTime(s.now() + watchLease.Milliseconds())},
				true, func(i *item.Item, err error) {
					if errors.Is(err, item.ErrChanged) {
						s.server.opts.Clock.AfterFunc(watchRetry, func() { done(nil) })
						return
					}
					held = i
					done(err)
				})
		})
		if err != nil {
			unlock()
			return nil, err
		}
	}
	return unlock, nil
}

func discard(s *session, _ [][]byte) {
	if !s.multi.begun {
		s.Error("ERR DISCARD without MULTI")
		return
	}
	s.multi = transaction{}
	s.ok()
}

func watch(s *session, args [][]byte) {
	if s.multi.begun {
		s.Error("ERR WATCH inside MULTI is not allowed")
		return
	}
	for _, key := range args[1:] {
		if len(s.multi.watched) == maxQueued {
			s.Error("ERR too many keys are watched")
			return
		}
		w, err := s.watchKey(key)
		if s.failed(err) {
			return
		}
		s.multi.watched = append(s.multi.watched, w)
	}
	s.ok()
}

func unwatch(s *session, _ [][]byte) {
	s.multi.watched = nil
	s.ok()
}
