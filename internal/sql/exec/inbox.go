package exec

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/plan"
)

// inbox holds the rows and marks of one sender.
type inbox struct {
	cursor
	// number is the position of the sender in Config.Senders.
	number int
	sender TaskID
	// side is the position of the sender's stage among the stage's inputs.
	side int
	// timeless is set for the table of a stream-table join, which the watermark ignores, because results
	// have the stream's timestamps.
	timeless bool
	// corrects is set if the sender sendsCorrections.
	corrects bool
	// mark is the sender's last mark, brought up to date by the rows that were taken after it.
	mark mark
	// unconfirmed means that the mark says idle, but may be out of date: see resumption.
	unconfirmed bool
	// confirmed is the time up to which the watermark may pass a chained sender that is idle: see confirmation.
	confirmed int64
}

// inboxes feeds a stage from the exchanges of its inputs.
type inboxes struct {
	c   *taskContext
	all []*inbox
	// operator is nil in a stage without state.
	operator operator
	// merge is nil unless the stage takes its rows in time order: see merges.
	merge        *merge
	clock        watermarkClock
	resumption   resumption
	confirmation confirmation
	// disorder is nil unless the stage computes a joined table whose past it cannot correct.
	disorder *disorder
	// batches has a batch for each side.
	batches []*batch
	// taken lists the records in the current batch, to give back those that the operator leaves.
	taken []takenRecord
	// limit is the most records of the next batch, and turn the inbox that is read next.
	limit, turn int
	// busy means that the operator may have work to resume.
	busy bool
	// notYet means that an inbox could not be read in this step.
	notYet bool
}

type takenRecord struct {
	from           *inbox
	firstRow       int
	time, progress int64
}

func newInboxes(c *taskContext) (*inboxes, error) {
	s := &inboxes{c: c, limit: c.config.BatchRows, busy: true, clock: newWatermarkClock(c)}
	s.confirmation = confirmation{wanted: noTime, dueAt: Never}
	for side := range c.stage.Inputs {
		s.batches = append(s.batches, newBatch(c.inputColumns(side)))
	}
	for i, sender := range c.config.Senders {
		side := slices.Index(c.stage.Inputs, sender.Stage)
		if side < 0 {
			return nil, fmt.Errorf("stage %d does not send to stage %d", sender.Stage, c.config.ID.Stage)
		}
		s.all = append(s.all, &inbox{
			cursor:    cursor{Input: c.env.Input(i)},
			number:    i,
			sender:    sender,
			side:      side,
			mark:      unheard(),
			confirmed: noTime,
		})
		s.all[i].corrects = sendsCorrections(c.plan.Stages[sender.Stage])
		s.all[i].timeless = side == 1 && c.stage.Join != nil && c.stage.Join.Kind == plan.StreamTable
	}
	if lacksCorrections(c.plan, c.config.ID.Stage) {
		s.disorder = &disorder{}
	}
	if merges(c.plan, c.config.ID.Stage) {
		s.merge = newMerge(c, s.all)
	}
	if s.merge != nil && !c.bounded() {
		s.resumption.ends = s.merge
	} else if !c.bounded() { // a later stage or query may have windows
		s.resumption.ends = newMerge(c, s.all)
	}
	return s, nil
}

// start creates the operator from its part of the position, and returns the steps that follow it.
func (s *inboxes) start(position []byte) (steps []*plan.Step, err error) {
	c := s.c
	if s.operator, steps, err = newOperator(c, position); err != nil {
		return nil, err
	}
	c.canCut = s.operator == nil
	if s.operator != nil {
		columns := c.stage.Columns
		if c.stage.Join == nil {
			columns = c.stage.Steps[0].Columns
		}
		c.out = newBatch(columns)
		s.operator.advance(s.clock.watermark)
	}
	if join, ok := s.operator.(*lookupJoin); ok && s.merge.ahead != nil {
		s.merge.ahead.join = join
	}
	return steps, nil
}

// wakeAt returns when the task needs a step even if no input arrives, or Never.
func (s *inboxes) wakeAt() int64 {
	switch {
	case s.merge != nil && s.merge.asking:
		return s.merge.retryAt()
	case s.resumption.asking() || s.confirmation.asking():
		return s.resumption.ends.retryAt()
	}
	return min(s.clock.wakeAt(s.operator), s.resumption.wakeAt(), max(s.confirmation.dueAt, s.c.now+retryInterval))
}

// step processes about one batch of rows, and reports whether there may be more.
func (s *inboxes) step() (more bool, err error) {
	c := s.c
	s.notYet = false
	defer s.release()
	for budget := c.config.BatchRows; budget > 0 && !c.full() && c.stopped == nil; {
		if s.busy {
			if err := s.resume(); err != nil || s.busy {
				return true, err
			}
		}
		if err := s.poll(); err != nil {
			return false, err
		}
		s.resumption.update(s.all)
		s.advance(s.confirm(s.clock.read(s.all)))
		if s.busy {
			budget--
			continue
		}
		n, err := s.deliver()
		if err != nil {
			return false, err
		}
		if n == 0 && s.merge != nil && s.merge.ahead != nil && s.merge.ahead.rest() {
			c.changed, s.busy = true, true
			continue
		}
		if n == 0 {
			s.publish()
			if s.notYet {
				return false, ErrNotYet
			}
			return slices.ContainsFunc(s.all, func(in *inbox) bool { return !in.hasRow() && !in.empty() }), nil
		}
		budget -= n
	}
	if err := s.resume(); err != nil {
		return false, err
	}
	s.publish()
	return true, nil
}

func (s *inboxes) release() {
	for _, in := range s.all {
		in.release()
	}
}

// resume lets the operator do the work that is due.
func (s *inboxes) resume() (err error) {
	if s.busy && s.operator != nil {
		s.busy, err = s.operator.resume()
		s.c.changed = s.c.changed || s.busy
		return errors.Join(err, s.c.endCall())
	}
	s.busy = false
	return nil
}

// advance raises the watermark.
func (s *inboxes) advance(watermark int64) {
	if watermark > s.clock.watermark {
		s.clock.watermark, s.busy = watermark, true
		if s.operator != nil {
			s.operator.advance(watermark)
		}
	}
}

// poll reads the inboxes that are used up, and applies the marks at the front of each.
func (s *inboxes) poll() error {
	for _, in := range s.all {
		for range 2 { // once more if there were only marks, to learn whether the inbox is empty
			if err := in.fill(); err != nil && errors.Is(err, ErrNotYet) {
				s.notYet = true
				break
			} else if err != nil {
				return err
			}
			if err := s.applyMarks(in); err != nil {
				return err
			}
			if in.hasRow() || in.empty() {
				break
			}
		}
	}
	return nil
}

func (s *inboxes) applyMarks(in *inbox) error {
	for ; in.head() != nil && !in.hasRow(); in.at++ {
		r := codec.NewReader(in.head().Value)
		if r.Byte() != tagMark {
			return errInbox
		}
		in.mark.read(&r)
		if r.Close() != nil {
			return errInbox
		}
		s.c.changed = true
		if s.merge != nil {
			s.merge.marked(in)
		} else if s.resumption.ends != nil {
			s.resumption.ends.marked(in)
		}
	}
	if in.hasRow() {
		in.mark.idle = false
	}
	return nil
}

// hasRow reports whether the inbox's next record is a row.
func (in *inbox) hasRow() bool {
	r := in.head()
	return r != nil && len(r.Value) > 0 && r.Value[0] < tagMark
}

// headTime returns the time by which the inbox's next row is merged.
func (in *inbox) headTime() int64 {
	r := in.head()
	if !in.corrects {
		return r.Timestamp
	}
	lead, _ := binary.Varint(r.Value[1:])
	return r.Timestamp + min(lead, 0)
}

// pick returns the inbox whose row comes next, or nil. last is the inbox of the row before, or nil.
func (s *inboxes) pick(last *inbox) *inbox {
	switch {
	case last != nil && !last.hasRow():
		return nil // poll comes first
	case s.merge != nil:
		return s.merge.pick(last == nil)
	case last != nil:
		return last
	}
	for range s.all {
		s.turn = (s.turn + 1) % len(s.all)
		if s.all[s.turn].hasRow() {
			return s.all[s.turn]
		}
	}
	return nil
}

// deliver passes one batch of rows from one side to the operator, and returns the number of records
// that it offered.
func (s *inboxes) deliver() (int, error) {
	in := s.pick(nil)
	if in == nil {
		return 0, nil
	}
	side, b := in.side, s.batches[in.side]
	keys := s.c.plan.Stages[in.sender.Stage].Exchange.Keys
	b.clear()
	s.taken = s.taken[:0]
	watermark, others, corrects := s.clock.watermark, int64(0), sendsCorrections(s.c.stage)
	confirmed := s.confirmedTime()
	for last := (*inbox)(nil); in != nil && in.side == side && len(s.taken) < s.limit; in = s.pick(last) {
		if in != last {
			others, last = min(s.clock.lowestBesides(s.all, in), confirmed), in
		}
		s.taken = append(s.taken, takenRecord{from: in, firstRow: len(b.rows), time: in.mark.time, progress: in.mark.progress})
		if corrects {
			s.c.mark.time = max(s.c.mark.time, in.headTime())
		}
		in.take(b, keys)
		senderTime := in.mark.time
		if s.clock.frozen || in.timeless {
			senderTime = noTime
		}
		watermark = max(watermark, min(others, senderTime))
		for len(b.watermark) < len(b.rows) {
			b.senderTime, b.watermark = append(b.senderTime, senderTime), append(b.watermark, watermark)
		}
	}
	offered, rows := len(s.taken), len(b.rows)
	taken, err := s.process(side, b)
	s.c.changed, s.busy, s.limit = true, true, min(2*s.limit, s.c.config.BatchRows)
	if taken < rows {
		s.giveBack(taken)
		watermark, s.limit = b.watermark[taken], max(1, len(s.taken))
	}
	s.advance(watermark)
	return offered, err
}

func (s *inboxes) process(side int, b *batch) (taken int, err error) {
	c := s.c
	if s.operator != nil {
		switch {
		case s.merge == nil || s.merge.ahead == nil:
		case side == rightSide:
			s.merge.ahead.follow()
		default:
			s.merge.ahead.takeLostPast()
		}
		taken, err = s.operator.process(side, b)
		s.disorder.note(c, b, taken)
		c.bursts.taken += int64(taken)
		return taken, errors.Join(err, c.endCall())
	}
	cut, err := c.run(c.next, b)
	c.isFull = c.env.Full()
	taken = min(cut, len(b.kind))
	if taken > 0 && b.kind[taken-1] == rowPrevious {
		taken--
	}
	return taken, err
}

// giveBack returns the batch's records from the given row on to their inboxes.
func (s *inboxes) giveBack(row int) {
	for n := len(s.taken) - 1; n >= 0 && s.taken[n].firstRow >= row; n-- {
		t := s.taken[n]
		t.from.at--
		t.from.mark.time, t.from.mark.progress = t.time, t.progress
		s.taken = s.taken[:n]
	}
}

// take appends the row or the pair of the inbox's next record to b.
func (in *inbox) take(b *batch, keys int) {
	r, time := in.head(), in.headTime()
	in.at++
	tag := r.Value[0]
	lead, n := binary.Varint(r.Value[1:])
	rest := r.Value[1+max(n, 0):]
	in.mark.time, in.mark.progress = max(in.mark.time, r.Timestamp+lead), max(in.mark.progress, time)
	if tag&tagPair != 0 {
		rest = b.addEncoded(rowPrevious, r, keys, rest)
	}
	b.addEncoded(rowKind(tag&tagKind), r, keys, rest)
}

// addEncoded appends a row whose key columns are in r and whose other columns begin src.
func (b *batch) addEncoded(kind rowKind, r *record.Record, keys int, src []byte) (rest []byte) {
	b.add(kind, r.Timestamp, r.Headers)
	b.key = append(b.key, r.Key)
	key := r.Key
	for _, column := range b.columns[:keys] {
		key = column.AppendDecoded(key)
	}
	for _, column := range b.columns[keys:] {
		src = column.AppendDecoded(src)
	}
	return src
}

// holdsBack reports whether the sender holds the watermark back. An idle sender does so too while
// its inbox may hold rows.
func (in *inbox) holdsBack() bool {
	return !in.timeless && (!in.mark.idle || in.unconfirmed || !in.empty())
}

// empty reports whether the inbox is known to hold neither rows nor marks.
func (in *inbox) empty() bool { return in.head() == nil && in.atEnd }

// publish brings the task's own mark up to date, unless the operator still owes results.
func (s *inboxes) publish() {
	if s.busy {
		return
	}
	m := &s.c.mark
	time := s.clock.watermark
	if d, ok := s.operator.(delayer); ok {
		time -= d.delay()
	}
	m.time, m.idle, m.loaded = max(m.time, time), true, true
	for _, in := range s.all {
		m.idle, m.loaded = m.idle && !in.holdsBack(), m.loaded && in.mark.loaded
		if !in.timeless {
			m.chained, m.lost = m.chained || in.mark.chained, m.lost.max(in.mark.lost)
		}
		if s.merge == nil {
			m.progress = max(m.progress, in.mark.progress)
		}
	}
	if s.merge != nil && s.c.stage.Exchange != nil {
		m.progress = max(m.progress, s.merge.progress())
	}
	m.offsets = m.offsets[:0]
	for side, stage := range s.c.stage.Inputs {
		m.offsets = s.appendOffsets(m.offsets, side, s.c.plan.Stages[stage].Source != nil)
	}
	slices.SortFunc(m.offsets, func(a, b SourceOffset) int { return a.Task.compare(b.Task) })
}

// appendOffsets appends how far the source partitions above one side have been processed. A source
// task knows only its own partition. Any other sender may hold rows of them all.
func (s *inboxes) appendOffsets(dst []SourceOffset, side int, fromSource bool) []SourceOffset {
	start, first := len(dst), true
	for _, in := range s.all {
		switch {
		case in.side != side:
		case fromSource || first:
			dst, first = append(dst, in.mark.offsets...), false
		default:
			for i := start; i < len(dst); i++ {
				dst[i].Offset = min(dst[i].Offset, in.mark.offset(dst[i].Task))
			}
		}
	}
	return slices.DeleteFunc(dst, func(o SourceOffset) bool { return o.Offset < 0 })
}
