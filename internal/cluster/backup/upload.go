package backup

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	state "github.com/polylog-mq/polylog/internal/state/backup"
	"github.com/polylog-mq/polylog/internal/store"
)

// The activities of uploading, for report.
const (
	uploadingLog  = "uploading the log"
	uploadingBase = "uploading a base"
)

var errNoValidBase = errors.New("the first base was completed after the cut")

// stream uploads one group while this node leads it.
type stream struct {
	id    record.ShardID
	group *replica.Group
	// uploaded is chain.at.LogEnd, for the loops.
	uploaded atomic.Uint64

	// Only Step uses the remaining fields. term is 0 unless this node leads.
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
	// next is a complete base that no cut has used yet. c.logBefore is the value of at.LogBytes
	// when its copy began.
	next      state.Base
	logBefore uint64
	// least, if not 0, says that a new base is due, and which index its checkpoint must have.
	least record.Index
}

// uploads is the state that a node's streams share.
type uploads struct {
	turn int // the stream whose log is looked at first
	// copy is the base in progress, or nil. There is one at a time.
	copy *baseCopy
	// No log is uploaded before logAfter, and no base before baseAfter, on the monotonic clock.
	logAfter, baseAfter time.Duration
	// checkpointAfter is when watchDelay may ask for the next checkpoint.
	checkpointAfter time.Duration
}

// baseCopy is a base that is being uploaded.
type baseCopy struct {
	stream *stream
	reader *replica.BaseReader // nil while it is being opened
	base   state.Base
	// object is the next object, which is kept until it is written. more is false if it is the last.
	object []byte
	more   bool
}

// upload writes one object if one is due. Logs come first, because cuts wait for them and they
// take space on the disk.
func (b *Backup) upload(ctx context.Context, t *target) bool {
	leads := false
	for _, s := range b.streams {
		b.follow(s, t)
		b.answerUpload(s)
		leads = leads || s.term != 0
	}
	if !leads {
		b.report(uploadingLog, nil)
		b.report(uploadingBase, nil)
	}
	for i := 0; i < len(b.streams) && b.o.Clock.Mono() >= b.logAfter; i++ {
		b.turn = (b.turn + 1) % len(b.streams)
		if s := b.streams[b.turn]; b.logDue(s) {
			err := b.uploadLog(ctx, t, s)
			if b.report(uploadingLog, err); err != nil {
				b.logAfter = b.o.Clock.Mono() + retryDelay
			}
			return true
		}
	}
	return b.o.Clock.Mono() >= b.baseAfter && b.uploadBase(ctx, t)
}

// follow adapts a stream to the group's leadership and to the latest cut. A new leader continues
// from that cut. It also does so if the cut has a newer base than its own, because it may have
// started from an outdated cut, whose objects will be deleted.
func (b *Backup) follow(s *stream, t *target) {
	var term record.Term
	if status := s.group.Status(); status.Ready {
		term = status.Term
	}
	logged := t.Latest.Position(s.id)
	if term != s.term || t.Generation != s.generation || s.at.Base.ID != 0 && logged.Base.Index > s.at.Base.Index {
		s.term, s.generation = term, t.Generation
		if term == 0 || logged.Base.KeyID != b.encryption.ofGroup(s.id).id {
			logged = state.Position{}
		}
		b.restart(s, logged)
	}
	if term != 0 && s.least == 0 && s.next.ID == 0 && b.baseDue(s) {
		s.least = s.group.Applied()
	}
}

// restart discards a stream's chain and continues from a position, which may be empty.
func (b *Backup) restart(s *stream, at state.Position) {
	if b.copy != nil && b.copy.stream == s {
		b.endCopy()
	}
	s.chain = chain{at: at}
	s.uploaded.Store(uint64(at.LogEnd))
}

func (b *Backup) baseDue(s *stream) bool {
	base := &s.at.Base
	old := b.o.Clock.Now().Sub(time.UnixMilli(base.Created)) > rebaseAge
	least := rebaseBytes * uint64(b.o.ObjectBytes) / objectBytes
	return base.ID == 0 || s.at.LogBytes > max(base.Bytes, least) || old && s.group.Applied() > base.Index
}

func (b *Backup) logDue(s *stream) bool {
	end := s.at.LogEnd
	return end != 0 && s.group.Applied() > end &&
		(s.wanted != nil && s.wanted.Index > end || s.group.LogAtRisk(end) || b.o.Store.Log(s.id).Exceeds(end, b.o.ObjectBytes))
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

// uploadLog writes the next log object. If entries are no longer on the disk, the chain is broken
// and the stream starts again with a base.
func (b *Backup) uploadLog(ctx context.Context, t *target, s *stream) error {
	id, err := newID(b.o.Rand)
	if err != nil {
		return err
	}
	o := logObject{first: s.at.LogEnd + 1, last: s.at.LogEnd, id: id, previous: s.at.LogID}
	object := newObject()
	for applied := s.group.Applied(); o.last < applied && len(object) < b.o.ObjectBytes; {
		entries, err := b.o.Store.Log(s.id).Entries(o.last+1, applied+1, readBytes)
		if errors.Is(err, store.ErrCompacted) || errors.Is(err, store.ErrDamaged) {
			b.o.Logger.Info("the backup starts again with a base, because it lacks a part of the log", "group", uint32(s.id), "reason", err)
			b.restart(s, state.Position{})
			return nil
		}
		if err != nil {
			return fmt.Errorf("reading the log of group %d: %w", s.id, err)
		}
		for i := range entries {
			object = appendEntry(object, &entries[i])
		}
		o.last += record.Index(len(entries))
	}
	key := t.logKey(s.id, o)
	object = b.encryption.ofGroup(s.id).seal(key, object)
	if err := t.put(ctx, key, object); err != nil {
		return err
	}
	s.at.LogID, s.at.LogEnd = o.id, o.last
	s.at.LogBytes += uint64(len(object))
	s.uploaded.Store(uint64(o.last))
	return nil
}

// uploadBase opens the next base that is due, or writes the next object of the open one.
func (b *Backup) uploadBase(ctx context.Context, t *target) bool {
	if c := b.copy; c != nil {
		if c.reader != nil {
			b.endBaseStep(b.copyObject(ctx, t, c))
		}
		return c.reader != nil
	}
	var due *stream // a group without a base comes first, because no cut is possible without it
	for _, s := range b.streams {
		if s.least != 0 && (due == nil || due.at.Base.ID != 0 && s.at.Base.ID == 0) {
			due = s
		}
	}
	if due != nil {
		b.endBaseStep(b.openBase(t, due))
	}
	return due != nil
}

func (b *Backup) endBaseStep(err error) {
	if err != nil {
		b.report(uploadingBase, err)
		b.baseAfter = b.o.Clock.Mono() + retryDelay
	}
}

func (b *Backup) openBase(t *target, s *stream) error {
	keyID := b.encryption.ofGroup(s.id).id
	if keyID == 0 && t.Latest.Position(s.id).Base.KeyID != 0 {
		return fmt.Errorf("%w; this node does not write the metadata unencrypted unless new bases are requested", ErrKey)
	}
	id, err := newID(b.o.Rand)
	if err != nil {
		return err
	}
	c := &baseCopy{stream: s, base: state.Base{ID: id, Created: b.o.Clock.Now().UnixMilli(), KeyID: keyID}}
	b.copy = c
	s.group.OpenBase(s.least, func(r *replica.BaseReader, err error) {
		if !b.later(func() { b.opened(c, r, err) }) && r != nil {
			r.Close()
		}
	})
	return nil
}

// opened handles the result of replica.Group.OpenBase.
func (b *Backup) opened(c *baseCopy, r *replica.BaseReader, err error) {
	switch s := c.stream; {
	case b.copy != c:
		if r != nil {
			r.Close()
		}
	case errors.Is(err, replica.ErrBusy): // the checkpoint is being written
		b.copy, b.baseAfter = nil, b.o.Clock.Mono()+pollInterval
	case err != nil:
		b.copy = nil
		b.endBaseStep(err)
	default:
		c.reader, c.base.Index, c.base.Term, c.base.Time = r, r.Index, r.Term, r.Time
		if s.logBefore = s.at.LogBytes; s.at.LogEnd == 0 {
			s.at.LogEnd = r.Index
			s.uploaded.Store(uint64(r.Index))
		}
	}
}

// copyObject writes the next object of a base.
func (b *Backup) copyObject(ctx context.Context, t *target, c *baseCopy) (err error) {
	s := c.stream
	key := t.baseKey(s.id, &c.base, c.base.Objects)
	if c.object == nil {
		e := baseEncoder{newObject()}
		for c.more = true; c.more && len(e.object) < b.o.ObjectBytes; {
			if c.more, err = c.reader.Read(&e); err != nil {
				b.endCopy()
				return fmt.Errorf("reading group %d: %w", s.id, err)
			}
		}
		c.object = b.encryption.ofGroup(s.id).seal(key, e.object)
		if c.base.ValidFrom = s.group.Applied(); fault.On(fault.BaseValidTooEarly) {
			c.base.ValidFrom = c.base.Index
		}
	}
	if err := t.put(ctx, key, c.object); err != nil {
		return err
	}
	b.report(uploadingBase, nil)
	c.base.Objects++
	c.base.Bytes += uint64(len(c.object))
	if c.object = nil; !c.more {
		s.next, s.least = c.base, 0
		b.endCopy()
	}
	return nil
}

// endCopy releases the base in progress, if there is one.
func (b *Backup) endCopy() {
	if b.copy != nil && b.copy.reader != nil {
		b.copy.reader.Close()
	}
	b.copy = nil
}
