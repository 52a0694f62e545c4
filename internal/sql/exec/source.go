package exec

import (
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/plan"
)

// source feeds a stage from one partition of a topic.
type source struct {
	c      *taskContext
	cursor cursor
	// decoder is nil after Task.FreeBuffers. largestArena is the most bytes that it has decoded at a time.
	decoder      *recordDecoder
	largestArena int
	// lost is the part of Input.Lost that has been counted.
	lost int64
	// limit is the most records of the next batch. It shrinks when a batch is cut short, so that
	// little is decoded twice.
	limit int
	// loadEnd is the partition's end offset when the task first ran, or -1: see mark.loaded.
	loadEnd record.Offset
	// chain is nil unless the task takes its time from its topic's writers.
	chain *chainClock
	// lookedUp means that the query joins a stream with the past rows of this table.
	lookedUp bool
	// compactedBelow is the highest Compaction.Below until the source has passed it, and then 0.
	compactedBelow record.Offset
	tombstoneAge   int64
	// feed is set, and reads instead of step, if the partition is the feed of a captured table.
	feed *feedReader
}

func newSource(c *taskContext) (*source, error) {
	input := c.env.Input(0)
	s := &source{c: c, cursor: cursor{Input: input}, lost: input.Lost(), limit: c.config.BatchRows, loadEnd: -1}
	s.lookedUp = c.stage.Source.Table && slices.Contains(c.plan.LookedUpSources(), c.stage.Source)
	return s, s.openDecoder()
}

func (s *source) openDecoder() error {
	if s.decoder != nil {
		return nil
	}
	decoder, err := newRecordDecoder(s.c.stage, s.c.config.ID.Index, s.c.config.Schemas)
	if err == nil && s.c.plan.Mode != plan.Pull { // a pull query reads rows that a TableDecoder has accepted
		decoder.placement, err = newPlacement(s.c.stage.Source.Placement, s.c.config.Schemas)
	}
	if err == nil {
		s.decoder, decoder.watched = decoder, placeholderUses(s.c.plan, s.c.config.ID.Stage)
		s.c.bufferBytes += nodeBytes * (1 + len(decoder.keyColumns) + len(decoder.valueColumns))
	}
	return err
}

// step processes one batch of records, and reports whether there may be more.
func (s *source) step() (more bool, err error) {
	c, in := s.c, &s.cursor
	if k := s.chain; k != nil {
		if worked, err := k.backlog.step(in.Input, k.goalEnd); worked || err != nil {
			return worked, err
		}
	}
	before, lostBefore := in.Next(), s.lost
	err = in.fill()
	if s.lookedUp {
		s.watchCompaction()
	}
	if n := in.Lost() - s.lost; n > 0 {
		s.lost, c.counters[Removed] = s.lost+n, c.counters[Removed]+n
		c.env.Report(Problem{
			Reason: Removed, Err: fmt.Errorf("retention removed up to %d records before the query read them", n),
			Topic: c.stage.Source.Topic, Partition: int32(c.config.ID.Index), Offset: before,
		})
	}
	more = len(in.window) > 0
	if more {
		in.at, err = s.process(in.window[:min(len(in.window), s.limit)])
		c.counters[RecordsIn] += int64(in.at)
	}
	done := int64(in.at)
	in.release()
	if s.lookedUp {
		c.incidents[TableGap] += int64(in.Next()-before) - (s.lost - lostBefore) - done
	}
	c.changed = c.changed || in.Next() != before
	return more || s.chain != nil && s.chain.backlog.input != nil, err
}

// publish brings the task's mark up to date. The result is the time at which the clock will change
// the mark, or Never.
func (s *source) publish() (wakeAt int64) {
	c, offset := s.c, s.cursor.Next()
	if fault.On(fault.MarkOvertakesRows) {
		offset = s.cursor.HighWatermark()
	}
	if s.feed != nil && s.feed.rows.Sweeping() { // the last record has tombstones to come
		offset--
	}
	c.mark.offsets = append(c.mark.offsets[:0], SourceOffset{Task: c.config.ID, Offset: offset})
	c.mark.idle = false
	if s.loadEnd < 0 && c.plan.Settings.TableFirst && !c.bounded() {
		s.loadEnd = s.cursor.HighWatermark()
	}
	c.mark.loaded = s.loadEnd >= 0 && offset >= s.loadEnd
	mayIdle, wakeAt := c.stage.Exchange != nil || c.plan.Sink != nil, int64(Never)
	if s.chain != nil {
		mayIdle, wakeAt = s.chain.publish()
	}
	if !mayIdle || offset < s.cursor.HighWatermark() {
		return wakeAt
	}
	if idleAt := c.lastRowAt + c.plan.Settings.Idle; idleAt > c.now {
		return min(wakeAt, idleAt)
	}
	c.mark.idle = true
	return wakeAt
}

// process decodes records and passes their rows on. It returns how many records are done.
func (s *source) process(records []record.Record) (done int, err error) {
	if err := s.openDecoder(); errors.Is(err, format.ErrNotYet) {
		return 0, ErrNotYet
	} else if err != nil {
		return 0, err
	}
	c, d := s.c, s.decoder
	c.records = records
	b := d.begin(len(records))
	for ; done < len(records) && d.arena.Size() < batchBytes; done++ {
		written, bad := d.decode(&records[done], done)
		if bad.Err != nil && errors.Is(bad.Err, format.ErrNotYet) {
			if done == 0 {
				return 0, ErrNotYet
			}
			break
		}
		if bad.Err != nil || bad.Reason == NullKey {
			c.problems = append(c.problems, rowProblem{Problem: bad, origin: done, count: 1})
			if c.stopsAt(&bad) {
				done++
				break
			}
			written = written && (c.plan.Mode != plan.Pull || !bad.bad()) // a pull query has no earlier row to delete
		}
		if written {
			b.rows = append(b.rows, done)
		}
	}
	c.noteBuffer(&s.largestArena, d.arena.Size())
	s.noteCompacted(b)
	stop, err := c.run(c.next, b)
	if stop < done {
		done = stop
		s.limit = max(1, done)
	} else {
		s.limit = min(2*s.limit, c.config.BatchRows)
	}
	return done, err
}
