package exec

import (
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// previousRowsSpace is the key space in which a table's source keeps each key's row.
const previousRowsSpace = 0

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

	key []byte
	row []byte
}

func newSource(c *taskContext) (*source, error) {
	input := c.env.Input(0)
	s := &source{c: c, cursor: cursor{Input: input}, lost: input.Lost(), limit: c.config.BatchRows, loadEnd: -1}
	return s, s.openDecoder()
}

func (s *source) openDecoder() error {
	if s.decoder != nil {
		return nil
	}
	decoder, err := newRecordDecoder(s.c)
	if err == nil {
		s.decoder = decoder
		s.c.bufferBytes += nodeBytes * (1 + len(decoder.keyColumns) + len(decoder.valueColumns))
	}
	return err
}

// step processes one batch of records, and reports whether there may be more.
func (s *source) step() (more bool, err error) {
	c, in := s.c, &s.cursor
	before := in.Next()
	err = in.fill()
	if n := in.Lost() - s.lost; n > 0 {
		s.lost, c.counters[Removed] = s.lost+n, c.counters[Removed]+n
		c.env.Report(Problem{
			Reason: Removed, Err: fmt.Errorf("retention removed up to %d records before the query read them", n),
			Topic: c.stage.Source.Topic, Partition: int32(c.config.ID.Index), Offset: before,
		})
	}
	if more = len(in.window) > 0; more {
		in.at, err = s.process(in.window[:min(len(in.window), s.limit)])
		c.counters[RecordsIn] += int64(in.at)
	}
	in.release()
	c.changed = c.changed || in.Next() != before
	return more, err
}

// publish brings the task's mark up to date. lastRowAt is the clock's time when it last sent a row.
// The result is the time at which the task will become idle, or Never.
func (s *source) publish(lastRowAt int64) (idleAt int64) {
	c, offset := s.c, s.cursor.Next()
	if fault.On(fault.MarkOvertakesRows) {
		offset = s.cursor.HighWatermark()
	}
	c.mark.offsets = append(c.mark.offsets[:0], SourceOffset{Task: c.config.ID, Offset: offset})
	c.mark.idle = false
	if s.loadEnd < 0 && c.plan.Settings.TableFirst && !c.bounded() {
		s.loadEnd = s.cursor.HighWatermark()
	}
	c.mark.loaded = s.loadEnd >= 0 && offset >= s.loadEnd
	if c.stage.Exchange == nil || offset < s.cursor.HighWatermark() {
		return Never
	}
	if idleAt = lastRowAt + c.plan.Settings.Idle; idleAt > c.now {
		return idleAt
	}
	c.mark.idle = true
	return Never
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
		row := done<<d.shift | d.shift
		bad := d.decode(&records[done], row)
		if bad.Err != nil && errors.Is(bad.Err, format.ErrNotYet) {
			if done == 0 {
				return 0, ErrNotYet
			}
			break
		}
		if bad.Err != nil || bad.Reason == NullKey {
			c.problems = append(c.problems, rowProblem{Problem: bad, origin: row, count: 1})
			if c.stopsAt(&bad) {
				done++
				break
			}
			continue
		}
		if c.stage.Source.Previous {
			s.remember(b, row)
		}
		b.rows = append(b.rows, row)
	}
	c.noteBuffer(&s.largestArena, d.arena.Size())
	stop, err := c.run(c.next, b)
	if stop>>d.shift < done {
		done = stop >> d.shift
		s.limit = max(1, done)
	} else {
		s.limit = min(2*s.limit, c.config.BatchRows)
	}
	return done, err
}

// remember stores a table's row under its key, and selects the key's previous row, if it has one, as
// the row before.
func (s *source) remember(b *batch, row int) {
	d, state := s.decoder, s.c.state.Space(previousRowsSpace)
	s.key = appendKey(s.key[:0], d.wholeKey, row)
	stored, found := state.Get(s.key)
	if found {
		stored = d.arena.Copy(stored)
		for _, column := range b.columns {
			var v types.Value
			v, stored = types.ReadValue(stored)
			column.Set(row-1, v)
		}
		b.kind[row-1], b.time[row-1], b.headers[row-1] = rowPrevious, b.time[row], b.headers[row]
		b.rows = append(b.rows, row-1)
	}
	if b.kind[row] == rowPut {
		s.row = appendValues(s.row[:0], b.columns, row)
		state.Put(s.key, s.row)
	} else if found {
		state.Delete(s.key)
	}
}
