package exec

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/murmur"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// exchangeWriter ends every stage but the last: it sends each row to the task that owns its key, and
// marks to all tasks.
type exchangeWriter struct {
	c        *taskContext
	exchange *plan.Exchange
	// sinkKey is set if a key's owner is the owner of its partition of the sink.
	sinkKey   *format.Encoder
	keyValues []types.Value
	// boundsTime is set if timestamps far ahead of the clock are refused.
	boundsTime bool
	// table is set if the rows are a table's changes. They are never refused, because the receiver would
	// keep the previous row.
	table bool
	// corrects is set if the stage sendsCorrections.
	corrects bool

	receivers []receiver

	record                         record.Record
	key, previousKey, value, bytes []byte
}

// receiver is what the sender knows of one task of the next stage.
type receiver struct {
	// sent is the last mark that the receiver was sent, and sentAt the clock's time then.
	sent   mark
	sentAt int64
	// hasRows means that rows were sent after that mark.
	hasRows bool
}

func newExchangeWriter(c *taskContext) (w *exchangeWriter, err error) {
	w = &exchangeWriter{c: c, exchange: c.stage.Exchange, receivers: make([]receiver, c.config.Receivers), key: []byte{}}
	for i := range w.receivers {
		w.receivers[i] = receiver{sent: unheard(), sentAt: -markInterval}
	}
	w.boundsTime, w.table = c.stage.Source != nil && c.plan.HasWindows(), sendsTable(c.stage)
	w.corrects = sendsCorrections(c.stage)
	if c.config.SinkOwners != nil && followsSink(c.plan, c.config.ID.Stage) {
		w.keyValues = make([]types.Value, w.exchange.Keys)
		w.sinkKey, err = newKeyEncoder(c)
	}
	return w, err
}

// sendsTable reports whether a stage's rows are the changes of a table.
func sendsTable(s *plan.Stage) bool {
	switch {
	case s.Source != nil:
		return s.Source.Table
	case s.Join != nil:
		return s.Join.Kind.OfTables()
	case len(s.Steps) == 0:
		return false
	}
	first := s.Steps[0]
	return first.Latest != nil || first.Resolve != nil ||
		first.Aggregate != nil && !first.Aggregate.Final || first.Rank != nil && first.Rank.Order != nil
}

// followsSink reports whether a stage sends to the last stage, and all senders to that have the
// sink's key. They must agree, or equal keys would have different owners.
func followsSink(p *plan.Plan, stage int) bool {
	inputs := p.Stages[len(p.Stages)-1].Inputs
	return p.Sink != nil && slices.Contains(inputs, stage) && !slices.ContainsFunc(inputs, func(i int) bool {
		e := p.Stages[i].Exchange
		return !e.SinkKey || e.Keys != len(p.Sink.KeyColumns)
	})
}

func (w *exchangeWriter) consume(b *batch) error {
	c, previous := w.c, -1
	for _, row := range b.rows {
		if b.kind[row] == rowPrevious {
			previous = row
			continue
		}
		if err := c.begin(b, row); err != nil {
			return err
		}
		if err := w.sendChange(b, previous, row); err != nil {
			return err
		}
		previous = -1
	}
	return nil
}

// sendChange sends a row, and its previous row unless that is -1.
func (w *exchangeWriter) sendChange(b *batch, previous, row int) error {
	c, keys := w.c, b.columns[:w.exchange.Keys]
	if w.boundsTime && !w.table && InFuture(b.time[row], c.now) {
		return c.reject(b, row, Problem{Reason: BadTimestamp, Err: errFutureTimestamp}, nil)
	}
	time := c.mark.time
	if c.stage.Source != nil && !c.mark.chained {
		time = max(time, b.time[row])
	}
	w.key = appendKey(w.key[:0], keys, row)
	if previous >= 0 && w.exchange.Regroup {
		w.previousKey = appendKey(w.previousKey[:0], keys, previous)
		if !bytes.Equal(w.previousKey, w.key) {
			w.encode(b, w.previousKey, byte(rowRetraction), -1, previous, time)
			if err := w.send(time); err != nil {
				return err
			}
			previous = -1
		}
	}
	w.encode(b, w.key, byte(b.kind[row]), previous, row, time)
	if err := c.charge(w.record.MaxSize()); err != nil && !w.table {
		return c.reject(b, row, Problem{Reason: Unwritable, Err: err}, nil)
	} else if err != nil {
		c.stepSize.add(w.record.MaxSize())
	}
	return w.send(time)
}

// encode sets w.record.
func (w *exchangeWriter) encode(b *batch, key []byte, tag byte, previous, row int, streamTime int64) {
	if previous >= 0 {
		tag |= tagPair
	}
	w.value = binary.AppendVarint(append(w.value[:0], tag), streamTime-b.time[row])
	if previous >= 0 {
		w.value = appendValues(w.value, b.columns[w.exchange.Keys:], previous)
	}
	w.value = appendValues(w.value, b.columns[w.exchange.Keys:], row)
	w.record = record.Record{Timestamp: b.time[row], Key: key, Value: w.value, Headers: b.headers[row]}
}

// send sends w.record, which carries the given stream time.
func (w *exchangeWriter) send(streamTime int64) error {
	c, to, progress := w.c, w.owner(w.record.Key), w.record.Timestamp
	if w.corrects {
		progress = min(progress, streamTime)
	}
	c.mark.time, c.mark.progress, c.mark.idle = streamTime, max(c.mark.progress, progress), false
	w.receivers[to].hasRows, c.lastRowAt = true, c.now
	return c.env.Emit(Target{Kind: ToInbox, Index: to}, &w.record)
}

// owner returns the task that owns a key.
func (w *exchangeWriter) owner(key []byte) int {
	config := w.c.config
	switch {
	case len(w.receivers) == 1:
		return 0
	case w.exchange.Spread:
		return config.ID.Index % len(w.receivers)
	case w.exchange.Keys == 0:
		return 0
	case w.sinkKey != nil:
		readValues(w.keyValues, key)
		encoded, null, err := w.sinkKey.AppendValues(w.bytes[:0], w.keyValues)
		w.bytes = encoded
		if err == nil && !null {
			return config.SinkOwners[murmur.Sum(encoded)%uint32(len(config.SinkOwners))]
		}
	}
	return int(murmur.Sum(key) % uint32(len(w.receivers)))
}

// markDue returns the clock's time from which a receiver should be sent the task's mark, or Never.
func (w *exchangeWriter) markDue(r *receiver) int64 {
	c := w.c
	switch {
	case r.hasRows:
		return c.now
	case r.sent.equal(&c.mark):
		return Never
	case c.flushing || c.mark.done:
		return c.now
	}
	return r.sentAt + markInterval
}

// nextMark returns the earliest time at which a mark is due, or Never.
func (w *exchangeWriter) nextMark() int64 {
	due := int64(Never)
	for i := range w.receivers {
		due = min(due, w.markDue(&w.receivers[i]))
	}
	return due
}

// sendMarks sends the marks that are due.
func (w *exchangeWriter) sendMarks() error {
	c := w.c
	w.value = c.mark.append(append(w.value[:0], tagMark))
	w.record = record.Record{Value: w.value}
	for i := range w.receivers {
		if r := &w.receivers[i]; w.markDue(r) <= c.now {
			r.sent.set(&c.mark)
			r.sentAt, r.hasRows = c.now, false
			if err := c.env.Emit(Target{Kind: ToInbox, Index: i}, &w.record); err != nil {
				return err
			}
		}
	}
	return nil
}
