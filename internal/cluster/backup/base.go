package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/replica"
	state "github.com/polylog-mq/polylog/internal/state/backup"
)

// baseCopy is a base that is being uploaded.
type baseCopy struct {
	base state.Base
	// reader is nil while it is being opened, and once read is set.
	reader *replica.BaseReader
	read   bool
	// puts holds the objects that are not known to be stored.
	puts []*put
}

func (b *Backup) baseDue(s *stream) bool {
	base := &s.at.Base
	old := b.o.Clock.Now().Sub(time.UnixMilli(base.Created)).Abs() > rebaseAge // a wrong clock may have dated it in the future
	least := rebaseBytes * uint64(b.o.ObjectBytes) / objectBytes
	return base.ID == 0 || s.at.LogBytes > max(base.Bytes, least) || old && s.group.Applied() > base.Index
}

// uploadBase opens the most urgent base, or starts to write its next object.
func (b *Backup) uploadBase(ctx context.Context, t *target) bool {
	var s *stream
	for _, x := range b.allStreams() {
		waits := x.copy != nil && !x.copy.read || x.copy == nil && x.least != 0 && b.o.Clock.Mono() >= x.baseAfter
		if waits && (s == nil || x.precedes(s)) {
			s = x
		}
	}
	switch {
	case s == nil:
		return false
	case s.copy == nil:
		b.failBase(s, b.openBase(t, s))
	case s.copy.reader != nil && b.basePuts.hasRoom(max(b.logWindow()/2, 1)*b.o.ObjectBytes):
		b.failBase(s, b.copyObject(ctx, t, s))
	default:
		return false
	}
	return true
}

// precedes reports whether the stream's base is more urgent than another's. No cut is possible
// while a group has no base, so that group interrupts the copy of a group that has one. Otherwise a
// copy is finished before the next begins, and the oldest base is replaced first.
func (s *stream) precedes(other *stream) bool {
	if first := s.at.Base.ID == 0; first != (other.at.Base.ID == 0) {
		return first
	}
	if open := s.copy != nil; open != (other.copy != nil) {
		return open
	}
	return s.at.Base.Created < other.at.Base.Created
}

// failBase abandons a stream's copy if err is not nil. The pause before the next one grows, because
// each copy of a damaged group uploads everything up to the damage again.
func (b *Backup) failBase(s *stream, err error) {
	if err != nil {
		s.endCopy()
		s.baseErr, s.basePause = err, min(max(2*s.basePause, retryDelay), lastBasePause)
		s.baseAfter = b.o.Clock.Mono() + s.basePause
	}
}

func (b *Backup) openBase(t *target, s *stream) error {
	e := b.encryption.ofGroup(s.id)
	if err := e.checkKey(t.Latest.Position(s.id).Base); err != nil {
		return err
	}
	id, err := newID(b.o.Rand)
	if err != nil {
		return err
	}
	c := &baseCopy{base: state.Base{ID: id, Created: b.o.Clock.Now().UnixMilli(), KeyID: e.id}}
	s.copy = c
	s.group.OpenBase(s.least, func(r *replica.BaseReader, err error) {
		if !b.uploader.later(func() { b.opened(s, c, r, err) }) && r != nil {
			r.Close()
		}
	})
	return nil
}

// opened handles the result of replica.Group.OpenBase.
func (b *Backup) opened(s *stream, c *baseCopy, r *replica.BaseReader, err error) {
	switch {
	case s.copy != c:
		if r != nil {
			r.Close()
		}
	case errors.Is(err, replica.ErrBusy): // the checkpoint is being written
		s.copy, s.baseAfter = nil, b.o.Clock.Mono()+pollInterval
	case err != nil:
		b.failBase(s, err)
	default:
		c.reader, c.base.Index, c.base.Term, c.base.Time = r, r.Index, r.Term, r.Time
		s.logBefore = s.at.LogBytes
		if s.at.LogEnd == 0 {
			s.at.LogEnd = r.Index
			s.uploaded.Store(uint64(r.Index))
		}
	}
}

// copyObject reads the next object of a base, and starts to write it.
func (b *Backup) copyObject(ctx context.Context, t *target, s *stream) error {
	c := s.copy
	e := baseEncoder{b.buffer(c.base.Objects > 0)}
	for !c.read && len(e.object) < b.o.ObjectBytes {
		more, err := c.reader.Read(&e)
		if err != nil {
			return fmt.Errorf("reading group %d: %w", s.id, err)
		}
		c.read = !more
	}
	if c.read {
		// The applied index is published only after an entry's deletions, so it may be too low.
		c.base.ValidFrom = max(s.group.Applied(), b.o.Store.Log(s.id).LastIndex())
		if fault.On(fault.BaseValidTooEarly) {
			c.base.ValidFrom = c.base.Index
		}
		c.reader.Close()
		c.reader = nil
	}
	key := t.baseKey(s.id, &c.base, c.base.Objects)
	object := b.encryption.ofGroup(s.id).seal(key, e.object)
	c.base.Objects, c.base.Bytes = c.base.Objects+1, c.base.Bytes+uint64(len(object))
	c.puts = append(c.puts, b.write(ctx, &b.basePuts, t.timeline, key, object))
	return nil
}

// advanceCopy offers a base to the cuts once all its objects are stored.
func (s *stream) advanceCopy() {
	c := s.copy
	if c == nil {
		return
	}
	c.puts = slices.DeleteFunc(c.puts, func(p *put) bool { return p.stored })
	if c.read && len(c.puts) == 0 {
		s.next, s.least, s.copy, s.baseErr, s.basePause = c.base, 0, nil, nil, 0
	}
}

// endCopy abandons the base in progress, if there is one.
func (s *stream) endCopy() {
	c := s.copy
	if c == nil {
		return
	}
	if c.reader != nil {
		c.reader.Close()
	}
	for _, p := range c.puts {
		p.abandoned = true
	}
	s.copy = nil
}
