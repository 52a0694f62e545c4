package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	state "github.com/polylog-mq/polylog/internal/state/backup"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// The uploader reads objects from the disk, one after the other, and never waits for the bucket:
// several objects are written at once (put.go), also of one group.

// The activities of uploading, for report.
const (
	uploadingLog  = "uploading the log"
	uploadingBase = "uploading a base"
)

var errNoValidBase = errors.New("the first base was completed after the cut")

// stream uploads one group while this node leads it.
type stream struct {
	id record.ShardID
	// uploaded is chain.at.LogEnd, for the loops.
	uploaded atomic.Uint64

	// Only the uploader uses the remaining fields. group is nil and term is 0 unless this node leads.
	group      *replica.Group
	term       record.Term
	generation uint64
	// wanted is a cut's unanswered request for an upload, or nil.
	wanted *message
	chain
}

// chain is a base and the unbroken log after it.
type chain struct {
	// at.LogEnd is 0 until the first base is opened, and at.Base.ID until a cut has used that base.
	at state.Position
	// logs holds the objects after at.LogEnd, in order, until their predecessors are stored too.
	logs []pendingLog
	// next is a complete base that no cut has used yet. c.logBefore is the value of at.LogBytes
	// when its copy began.
	next      state.Base
	logBefore uint64
	// least, if not 0, says that a new base is due, and which index its checkpoint must have.
	least record.Index
	// copy is the base in progress, or nil.
	copy *baseCopy

	// The last failures of reading. The log is not read before logAfter, and no base is opened
	// before baseAfter, on the monotonic clock.
	logErr, baseErr                error
	logAfter, baseAfter, basePause time.Duration
}

// pendingLog is a log object that has been read.
type pendingLog struct {
	logObject
	put   *put
	bytes uint64
}

// uploads is the state that a node's streams share.
type uploads struct {
	turn              int // the stream whose log is looked at first
	logPuts, basePuts window
	// checkpointAfter is when watchDelay may ask for the next checkpoint.
	checkpointAfter time.Duration
}

// upload starts to write one log object and one object of a base, if they are due.
func (b *Backup) upload(ctx context.Context, t *target) bool {
	var logErr, baseErr error
	for _, s := range b.allStreams() {
		b.follow(s, t)
		s.advanceLog()
		s.advanceCopy()
		b.answerUpload(s)
		logErr, baseErr = cmp.Or(logErr, s.logErr), cmp.Or(baseErr, s.baseErr)
	}
	b.report(uploadingLog, cmp.Or(b.retryPuts(ctx, &b.logPuts), logErr))
	b.report(uploadingBase, cmp.Or(b.retryPuts(ctx, &b.basePuts), baseErr))
	worked := b.uploadLog(ctx, t)
	return b.uploadBase(ctx, t) || worked
}

// follow adapts a stream to the group's leadership and to the latest cut. A new leader continues
// from that cut. It also does so if the cut has a newer base than its own, because it may have
// started from an outdated cut, whose objects will be deleted.
func (b *Backup) follow(s *stream, t *target) {
	var term record.Term
	s.group = nil
	if g := b.o.Host.Group(s.id); g != nil {
		if status := g.Status(); status.Ready {
			s.group, term = g, status.Term
		}
	}
	logged := t.Latest.Position(s.id)
	if term != s.term || t.Generation != s.generation || s.at.Base.ID != 0 && logged.Base.Index > s.at.Base.Index {
		s.term, s.generation = term, t.Generation
		if term == 0 || logged.Base.KeyID != b.encryption.ofGroup(s.id).id {
			logged = state.Position{}
		}
		s.restart(logged)
	}
	if term != 0 && s.least == 0 && s.next.ID == 0 && b.baseDue(s) {
		s.least = s.group.Applied()
	}
}

// restart discards a stream's chain and continues from a position, which may be empty.
func (s *stream) restart(at state.Position) {
	s.endCopy()
	for _, o := range s.logs {
		o.put.abandoned = true
	}
	s.chain = chain{at: at}
	s.uploaded.Store(uint64(at.LogEnd))
}

// advanceLog extends the chain by the objects that are stored without a gap.
func (s *stream) advanceLog() {
	for len(s.logs) > 0 && s.logs[0].put.stored {
		o := s.logs[0]
		s.at.LogID, s.at.LogEnd, s.at.LogBytes, s.logs = o.id, o.last, s.at.LogBytes+o.bytes, s.logs[1:]
		s.uploaded.Store(uint64(o.last))
	}
}

// answerUpload answers a cut's request once the bucket has everything up to the cut's index.
func (b *Backup) answerUpload(s *stream) {
	m := s.wanted
	if m == nil {
		return
	}
	if s.term == 0 || m.generation != s.generation {
		s.wanted = nil // the request is repeated
		return
	}
	if s.next.ID != 0 && s.next.ValidFrom <= m.Index {
		s.at.Base, s.at.LogBytes, s.next = s.next, s.at.LogBytes-s.logBefore, state.Base{}
	}
	switch {
	case s.at.Base.ValidFrom > m.Index, s.at.Base.ID == 0 && s.next.ID != 0:
		b.reply(m, errNoValidBase)
	case s.at.Base.ID != 0 && s.at.LogEnd >= m.Index:
		m.Base, m.LogID, m.LogEnd, m.LogBytes = s.at.Base, s.at.LogID, s.at.LogEnd, s.at.LogBytes
		b.reply(m, nil)
	default:
		return
	}
	s.wanted = nil
}

// uploadLog starts to write the next log object that is due. The groups take turns.
func (b *Backup) uploadLog(ctx context.Context, t *target) bool {
	if !b.logPuts.hasRoom(b.logWindow() * b.o.ObjectBytes) {
		return false
	}
	streams := b.allStreams()
	for range streams {
		b.turn = (b.turn + 1) % len(streams)
		s := streams[b.turn]
		id, end := s.at.LogID, s.at.LogEnd
		if n := len(s.logs); n > 0 {
			id, end = s.logs[n-1].id, s.logs[n-1].last
		}
		if !b.logDue(s, end) {
			continue
		}
		s.logErr = b.copyLog(ctx, t, s, logObject{first: end + 1, last: end, previous: id})
		if s.logErr != nil {
			s.logAfter = b.o.Clock.Mono() + retryDelay
		}
		return true
	}
	return false
}

// logDue reports whether the entries after an index should be uploaded now.
func (b *Backup) logDue(s *stream, end record.Index) bool {
	if end == 0 || s.group.Applied() <= end || b.o.Clock.Mono() < s.logAfter {
		return false
	}
	return s.wanted != nil && s.wanted.Index > end || b.o.Store.Log(s.id).Exceeds(end, b.o.ObjectBytes) ||
		len(s.logs) == 0 && s.group.LogAtRisk(end)
}

// copyLog reads the entries from o.first on into an object, and starts to write it. If they are no
// longer on the disk, the chain is broken and the stream starts again with a base.
func (b *Backup) copyLog(ctx context.Context, t *target, s *stream, o logObject) (err error) {
	if o.id, err = newID(b.o.Rand); err != nil {
		return err
	}
	log := b.o.Store.Log(s.id)
	object := b.buffer(log.Exceeds(o.last, b.o.ObjectBytes))
	for applied := s.group.Applied(); o.last < applied && len(object) < b.o.ObjectBytes; {
		err := log.Scan(o.last+1, applied+1, min(readBytes, b.o.ObjectBytes), func(e *store.Entry) {
			object, o.last = appendEntry(object, e), e.Index
		})
		if errors.Is(err, store.ErrCompacted) || errors.Is(err, store.ErrDamaged) {
			b.o.Logger.Info("the backup starts again with a base, because it lacks a part of the log", "group", uint32(s.id), "reason", err)
			s.restart(state.Position{})
			return nil
		}
		if err != nil {
			return fmt.Errorf("reading the log of group %d: %w", s.id, err)
		}
	}
	key := t.logKey(s.id, o)
	object = b.encryption.ofGroup(s.id).seal(key, object)
	s.logs = append(s.logs, pendingLog{o, b.write(ctx, &b.logPuts, t.timeline, key, object), uint64(len(object))})
	return nil
}

// buffer returns a buffer for an object. If the object is likely to become full, the buffer has
// that capacity, and some more for the read that fills it.
func (b *Backup) buffer(full bool) []byte {
	if full {
		return append(bucket.Buffer(b.o.ObjectBytes+b.o.ObjectBytes/16), newObject()...)
	}
	return newObject()
}
