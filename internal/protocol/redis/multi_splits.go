package redis

import (
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/items"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// A transaction whose writes take several commits is split. It holds a mark from before its first commit until after its
// last, so that health reports a crash in between (ADR 29).

// lastWrite returns the index of a transaction's last write, or -1.
func lastWrite(queue []queued) int {
	for i, q := range slices.Backward(queue) {
		if q.command.has(write) {
			return i
		}
	}
	return -1
}

// markStep marks a transaction before a step that commits by itself and is not the only commit. The commits of bundles
// are marked by session.commit. After an error the step must not run.
func (s *session) markStep(step []queued, writesLater bool) error {
	t, q := &s.multi, step[0]
	if t.steps.enabled || t.split != nil || t.halted || lastWrite(step) < 0 || s.joinsBundle(q) {
		return nil
	}
	if writesLater || len(t.bundles) > 0 || len(q.command.keysOf(q.args)) > 1 {
		return s.beginSplit()
	}
	return nil
}

// joinsBundle reports whether a write is known to commit with the transaction's bundle.
func (s *session) joinsBundle(q queued) bool {
	if !q.command.has(prompt) || q.command.onlyForStreams() {
		return q.command.has(prompt)
	}
	_, is, _ := s.find(q.args[1]) // the command reports an error
	return is == isStream
}

// beginSplit marks the transaction as split, unless it is marked already. After an error the transaction is halted, and
// the caller must not commit.
func (s *session) beginSplit() error {
	t, clock := &s.multi, s.server.opts.Clock
	if t.steps.enabled || t.split != nil {
		return nil
	}
	began := clock.Mono()
	err := s.await(func(done func(error)) {
		s.server.splits.Begin(s.newHold(), func(m *items.SplitMark, err error) {
			t.split = m
			done(err)
		})
	})
	switch {
	case errors.Is(err, item.ErrTooMany): // clients must be able to empty a full shard
		return nil
	case errors.Is(err, broker.ErrUnknownFate): // that is the mark's fate: the client's writes have not run
		err = shard.UnavailableError(false)
	case err == nil && s.server.inCluster() && clock.Mono()-began >= shard.AbandonDelay && s.client() != nil && s.checkAbandoned():
		t.endSplit(false)
		err = broker.ErrAbandoned
	}
	t.noteFailure(err)
	return err
}

// settleSplit waits for the writes of a split transaction, and gives up its mark. The reply tells the client of any that
// have failed, so the mark stays only if the client has gone.
func (s *session) settleSplit() {
	if s.multi.split != nil {
		s.settle()
		s.multi.endSplit(s.abandoned)
	}
}

func (t *transaction) endSplit(interrupted bool) {
	t.split.End(interrupted)
	t.split = nil
}
