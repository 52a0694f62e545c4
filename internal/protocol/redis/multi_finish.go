package redis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/intents"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/fault"
)

// A finisher is a session without a client, which runs the remaining steps of an interrupted transaction as its user.
// It takes no locks, because the transaction's own still hold. If they have ended after all, the bounds in the intent
// keep it from removing what others have written since.

// manySteps is the size from which finishing a transaction can take seconds.
const manySteps = 1000

// finishers is a server's part in finishing transactions.
type finishers struct {
	// resumed is closed once the transactions that were open at the start are finished, and isResumed is set then.
	resumed   chan struct{}
	isResumed atomic.Bool
	resume    func()

	mu      sync.Mutex
	stopped bool
	running sync.WaitGroup
}

// finishing is the state of a finisher.
type finishing struct {
	at int64 // storedIntent.at
	// delay and halted are those of the transaction at its end.
	delay  error
	halted bool
	// skipped is the first key for which a step is left out, or nil.
	skipped []byte
}

func (s *Server) startFinishers() {
	f := &s.finishers
	f.resumed = make(chan struct{})
	f.resume = sync.OnceFunc(func() {
		f.isResumed.Store(true)
		close(f.resumed)
	})
	s.opts.Broker.Intents.Start(func(t *intents.Transaction, stored []byte, done func(error)) {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.stopped {
			return // the next start, or another node, finishes it
		}
		f.running.Add(1)
		s.opts.Tasks.Go(func() {
			defer f.running.Done()
			done(s.finish(t, stored))
		})
	}, f.resume)
}

// stop returns a channel that is closed when no finisher runs any more.
func (f *finishers) stop() <-chan struct{} {
	f.mu.Lock()
	f.stopped = true
	f.mu.Unlock()
	f.resume()
	ended := make(chan struct{})
	go func() {
		f.running.Wait()
		close(ended)
	}()
	return ended
}

// awaitResumed holds a command for keys back while a starting node may show part of a transaction.
func (s *session) awaitResumed(c *command) error {
	f := &s.server.finishers
	if f.isResumed.Load() || !c.has(write|readonly) && c.name != "exec" && c.name != "watch" {
		return nil
	}
	s.leavePoller()
	clock.Receive(s.server.opts.Clock, f.resumed)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stopped {
		s.multi, s.over = transaction{}, true
		return broker.ErrClosed
	}
	return nil
}

// finish implements intents.Finisher, and blocks.
func (s *Server) finish(t *intents.Transaction, stored []byte) error {
	x, err := decodeIntent(stored)
	if err != nil || !slices.ContainsFunc(x.steps, func(step storedStep) bool { return !t.Has(step.number) }) {
		return err
	}
	if x.user.Name != "" {
		x.user = s.opts.Broker.Metadata.AccessSnapshot().LoggedIn(x.user, x.user.Name)
	}
	memory := s.opts.Budget.Open("an interrupted transaction", nil, func() {})
	defer memory.Close()
	f := newSession(s, noPeer{}, x.user)
	f.tenant, f.quiet, f.finishing = x.tenant, silent, &finishing{at: x.at}
	f.memory, f.broken = memory.Answers.NewReservation(), func() error { return nil }
	defer f.memory.Release()
	defer f.track(nil)
	return f.finishIntent(t, x)
}

func (s *session) finishIntent(t *intents.Transaction, x *storedIntent) error {
	var all []queued
	for _, step := range x.steps {
		c := s.server.table.lookup(step.args)
		if c == nil || c.run == nil {
			return fmt.Errorf("an interrupted transaction has the unknown command %q", cut(step.args[0]))
		}
		all = append(all, queued{c, step.args, step.number})
	}
	queue, err := s.remainingSteps(t, x, all)
	if err != nil {
		return err
	}
	if len(queue) >= manySteps {
		s.server.log.Info("finishing a large interrupted transaction, for which Redis clients may wait", "writes", len(queue))
	}
	f := s.finishing
	s.OnError = s.haltIfDenied
	s.multi.steps, s.multi.admitted = steps{enabled: true, exec: 1, count: all[len(all)-1].step + 1, sender: t}, true
	s.runCommands(queue, nil)
	if f.delay != nil {
		return f.delay
	}
	if f.halted {
		f.skipped = queue[max(slices.IndexFunc(queue, func(q queued) bool { return !t.Has(q.step) }), 0)].key()
	}
	if f.skipped == nil {
		return nil
	}
	s.server.log.Warn("a write of an interrupted transaction cannot be done", "key", cut(f.skipped), "user", s.principal.String())
	return s.await(func(done func(error)) { s.server.opts.Broker.Items.MarkSkippedStep(cut(f.skipped), done) })
}

// haltIfDenied receives a finisher's error replies, and halts it if the user's rights have changed.
func (s *session) haltIfDenied(text string) {
	if strings.HasPrefix(text, "NOPERM") || text == errNoAuth {
		s.multi.halt()
	}
}

// remainingSteps returns the steps that are to run, and makes the intent's bounds the reads of the transaction.
func (s *session) remainingSteps(t *intents.Transaction, x *storedIntent, all []queued) (queue []queued, err error) {
	done, chosen := map[string][]*command{}, map[uint32]bool{}
	for i, q := range all {
		chosen[q.step] = x.steps[i].chosen
		if t.Has(q.step) {
			done[string(q.key())] = append(done[string(q.key())], q.command)
		} else if !chosen[q.step] || len(q.args) > 2 {
			queue = append(queue, q)
		}
	}
	if fault.On(fault.LateRemovalUnbounded) {
		return queue, nil
	}
	for _, b := range x.streams {
		if err := s.restoreStreamRead(b, done[string(b.key)]); err != nil {
			return nil, err
		}
	}
	// The version after one of the transaction's own writes is not known.
	changed, err := s.restoreValueReads(slices.DeleteFunc(x.values, func(b valueBound) bool { return done[string(b.key)] != nil }))
	return slices.DeleteFunc(queue, func(q queued) bool {
		isSet, isChanged := changed[string(q.key())]
		if !isChanged || chosen[q.step] || !q.command.replacesValue() {
			return false
		}
		if isSet {
			s.finishing.skipped = q.key()
		}
		return true
	}), err
}

// restoreValueReads returns the values that others have written since the transaction began, and for each whether it is
// the same sorted set. Any other is as if that write had followed the transaction, but a set keeps members that were to go.
func (s *session) restoreValueReads(bounds []valueBound) (changed map[string]bool, err error) {
	changed, s.multi.read.strings = map[string]bool{}, map[string]stringRead{}
	for _, b := range bounds {
		if err := s.refreshValues([][]byte{b.key}); err != nil {
			return nil, err
		}
		i, err := s.value(b.key)
		if err != nil {
			return nil, err
		}
		s.multi.read.strings[string(b.key)] = b.was
		switch {
		case !s.isAsRead(b.was, i):
			changed[string(b.key)] = false
		case i != nil && i.Set.Revision != b.revision:
			changed[string(b.key)] = true
		}
	}
	return changed, nil
}

// restoreStreamRead fixes the end of a stream. done has the commands of the key's committed steps.
func (s *session) restoreStreamRead(b streamBound, done []*command) error {
	for _, c := range done {
		if c.deletesKeys() {
			b.was.added = 0
		} else if c.name == "xadd" {
			b.was.added++
		}
	}
	err := s.refreshKey(b.key)
	st, is, failure := s.find(b.key)
	err = cmp.Or(err, failure)
	switch {
	case err != nil:
		return err
	case is != isStream:
		s.multi.read.noteStream(nil, b.key, 0)
		return nil
	case st.part.ID() == b.partition:
	case b.was.added > 0 && (b.partition == 0 || slices.ContainsFunc(done, (*command).deletesKeys)): // the transaction has created it
		b.was.end = 0
	default:
		b.was = streamRead{foreign: true}
	}
	s.multi.read.noteStream(st.part, b.key, 0)
	*s.multi.read.stream(st.part, b.key) = b.was
	return nil
}

// noPeer is the peer of a finisher.
type noPeer struct{}

func (noPeer) flush() bool                     { return true }
func (noPeer) rest(<-chan struct{}, bool) bool { return false }
func (noPeer) hungUp() bool                    { return false }
func (noPeer) awaitHungUp() bool               { return false }
func (noPeer) exposeHangUp()                   {}
func (noPeer) startPushes() *pushes            { return nil }
