package items

import (
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// A split transaction is a Redis transaction whose writes take several commits. An item marks it meanwhile, so that
// health can report a crash in between. All that begin at a node within splitPeriod share one mark, so that the marks
// cost two commits a period, however many transactions there are (ADR 29).

// splitsTable is spread over the shards. Its values are node ids, in decimal.
const splitsTable = "redis splits"

// SplitMarks marks the split transactions of one node. It is safe for concurrent use.
type SplitMarks struct {
	items *Items

	mu sync.Mutex
	// open is the mark that a new transaction shares, or nil.
	open *SplitMark
	// unfinished counts the marks that are neither deleted nor left for health.
	unfinished int
	// closed is nil until Close, and is closed once unfinished is 0.
	closed chan struct{}
}

// SplitMark is the mark of one period. Its fields that change are guarded by SplitMarks.mu.
type SplitMark struct {
	marks *SplitMarks
	key   item.Key
	began time.Duration
	// waiting has the transactions that wait for the mark to be durable. It is nil afterwards.
	waiting []func(*SplitMark, error)
	// users counts the running transactions, plus one while the mark is open and one while it is being written.
	users       int
	interrupted bool
}

// NewSplitMarks returns marks that the caller must close before it closes the broker.
func (x *Items) NewSplitMarks() *SplitMarks { return &SplitMarks{items: x} }

// Begin passes done a durable mark, on which the caller must call End. id must be unique in the cluster. done runs on
// any goroutine, and must not block. Errors: those of ForceItem.
func (s *SplitMarks) Begin(id uint64, done func(*SplitMark, error)) {
	s.mu.Lock()
	m, isNew := s.open, s.open == nil
	if isNew {
		m = &SplitMark{marks: s, key: item.Key{Table: splitsTable, Name: strconv.FormatUint(id, 16)}, began: s.items.node.Clock.Mono(), users: 2}
		s.open = m
		s.unfinished++
	}
	m.users++
	waits := isNew || m.waiting != nil
	if waits {
		m.waiting = append(m.waiting, done)
	}
	s.mu.Unlock()
	if isNew {
		m.write()
	} else if !waits {
		done(m, nil)
	}
}

func (m *SplitMark) write() {
	x := m.marks.items
	c := &item.Put{Key: m.key, Value: strconv.AppendInt(nil, int64(x.node.ID), 10), Ends: x.now() + markLifetime}
	x.ForceItem(shard.NoClient, c, true, func(_ *item.Item, err error) {
		if err == nil {
			x.node.Clock.AfterFunc(splitPeriod, m.endPeriod)
		} else {
			m.endPeriod()
		}
		m.marks.mu.Lock()
		waiting := m.waiting
		m.waiting = nil
		m.marks.mu.Unlock()
		for _, done := range waiting {
			if err == nil {
				done(m, nil)
				continue
			}
			m.End(false)
			done(nil, err)
		}
		m.End(false)
	})
}

// endPeriod makes later transactions take a new mark. It may be called more than once.
func (m *SplitMark) endPeriod() {
	s := m.marks
	s.mu.Lock()
	wasOpen := s.open == m
	if wasOpen {
		s.open = nil
	}
	s.mu.Unlock()
	if wasOpen {
		m.End(false)
	}
}

// End ends a transaction. If it was interrupted and its client cannot learn which writes have run, the mark stays.
func (m *SplitMark) End(interrupted bool) {
	m.marks.mu.Lock()
	m.users--
	m.interrupted = m.interrupted || interrupted
	unused, stays := m.users == 0, m.interrupted
	m.marks.mu.Unlock()
	switch {
	case unused && stays:
		m.marks.finish()
	case unused:
		m.delete()
	}
}

// delete deletes the mark. It reads the version first, since a write with an unknown outcome has not returned one.
func (m *SplitMark) delete() {
	x := m.marks.items
	x.FreshItem(m.key, true, func(i *item.Item, err error) {
		if i == nil {
			m.retryAfter(err)
			return
		}
		x.ForceItem(shard.NoClient, &item.Put{Key: m.key, Was: i.Version, Delete: true}, true, func(_ *item.Item, err error) { m.retryAfter(err) })
	})
}

// retryAfter repeats a deletion that has failed, until the mark has expired or the node stops.
func (m *SplitMark) retryAfter(err error) {
	s, clock := m.marks, m.marks.items.node.Clock
	s.mu.Lock()
	stops := s.closed != nil
	s.mu.Unlock()
	if err == nil || errors.Is(err, item.ErrChanged) || stops || (clock.Mono()-m.began).Milliseconds() >= markLifetime {
		s.finish()
		return
	}
	clock.AfterFunc(splitPeriod, m.delete)
}

func (s *SplitMarks) finish() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unfinished--; s.unfinished == 0 && s.closed != nil {
		close(s.closed)
		s.closed = make(chan struct{}) // for a transaction that has outlasted the shutdown
	}
}

// Close ends the present period, so that a planned stop is not reported. The channel is closed once no mark is in use,
// and each deletion has been tried.
func (s *SplitMarks) Close() <-chan struct{} {
	closed := make(chan struct{})
	s.mu.Lock()
	s.closed = closed
	s.unfinished++
	open := s.open
	s.mu.Unlock()
	if open != nil {
		open.endPeriod()
	}
	s.finish()
	return closed
}

// Interruption is a moment at which split transactions of a node may have been left incomplete.
type Interruption struct {
	// Node is the node's id, in decimal.
	Node string
	// At is the start of the period in which those transactions began.
	At record.LogTime
}

// InterruptedSplits passes done the interruptions of the last hour that are at least a minute old, in no order. done
// and the errors are as for shard.Node.Query.
func (x *Items) InterruptedSplits(done func([]Interruption, error)) {
	x.staleMarks(splitsTable, func(marks []*item.Item, err error) {
		found := make([]Interruption, len(marks))
		for i, mark := range marks {
			found[i] = Interruption{string(mark.Value), mark.Ends - markLifetime}
		}
		done(found, err)
	})
}
