package exec

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/plan"
)

// The headers that a dead letter has after those of the bad record. The last three are present if
// the record is a source's.
const (
	HeaderReason    = "polylog.sql.reason" // a Counter's name
	HeaderError     = "polylog.sql.error"
	HeaderOmitted   = "polylog.sql.omitted" // one of omissions, if the topic refuses the whole record
	HeaderTopic     = "polylog.sql.topic"
	HeaderPartition = "polylog.sql.partition"
	HeaderOffset    = "polylog.sql.offset"
)

// Problem is an entry for the processing log. It contains no value of a record. It is also the
// error of a task that has stopped at a bad record.
type Problem struct {
	// Reason is ExpressionFailed, Undecodable, BadTimestamp, Unwritable, Removed, PartlyLate or PartlyRead.
	Reason Counter
	Err    error
	// InKey means that the record's key, and not its value, could not be decoded or encoded.
	InKey bool
	// Topic, Partition and Offset locate the source's record. Topic is "" behind an exchange,
	// and for a row of a pull query.
	Topic     string
	Partition int32
	Offset    record.Offset
}

// Error says which record has the problem, and what it is.
func (p *Problem) Error() string {
	what := "a row"
	if p.Topic != "" {
		what = fmt.Sprintf("topic %q, partition %d, offset %d", p.Topic, p.Partition, p.Offset)
	}
	if p.InKey {
		what += ", key"
	}
	return what + ": " + p.Err.Error()
}

// Unwrap returns the cause.
func (p *Problem) Unwrap() error { return p.Err }

// bad reports whether the problem makes a bad record, which ON_ERROR and DEAD_LETTER_TOPIC concern.
func (p *Problem) bad() bool {
	return p.Err != nil && p.Reason != ExpressionFailed && p.Reason != PartlyRead
}

// stopsAt reports whether the query must stop at a problem.
func (c *taskContext) stopsAt(p *Problem) bool {
	s := &c.plan.Settings
	return p.bad() && (s.FailOnError || s.FailOnTimestamp && p.Reason == BadTimestamp)
}

// rowProblem is a problem that is counted once the batch is done, because the rows after a cut
// (see errCut) are processed again.
type rowProblem struct {
	Problem
	origin int
	count  int64
	// letter is the record to dead-letter if there is no source record.
	letter record.Record
}

// noCut is the cut of a batch that was processed whole.
const noCut = math.MaxInt

// errCut ends a source's batch early. The rows from taskContext.cut on have had no effect.
var errCut = errors.New("the batch was cut short")

// cutAt ends the batch before the row origin.
func (c *taskContext) cutAt(origin int) error {
	c.cut = origin
	return errCut
}

// run passes a batch to a consumer, and then settles the problems of its rows. It returns the first
// row that must be offered again, or noCut. Without c.canCut that is always noCut.
func (c *taskContext) run(next consumer, b *batch) (cut int, err error) {
	c.cut, c.origin, c.outputBytes, c.explodedRows = noCut, -1, 0, 0
	if len(b.rows) > 0 {
		c.noteBuffer(&c.largestBatch, b.size()+c.arena.Size()+c.headerBytes)
		c.lambdas.left = c.lambdas.perBatch
		err = next.consume(b)
		if errors.Is(err, errCut) {
			err = nil
		}
		c.lambdas.spent += c.lambdas.perBatch - c.lambdas.left
	}
	if err == nil && len(c.problems) > 0 {
		err = c.settle()
	}
	c.problems = c.problems[:0]
	return c.cut, err
}

// settle counts, reports and dead-letters the problems of the rows before the cut.
func (c *taskContext) settle() error {
	slices.SortStableFunc(c.problems, func(a, b rowProblem) int { return cmp.Compare(a.origin, b.origin) })
	for i := range c.problems {
		p := &c.problems[i]
		stops := c.stopsAt(&p.Problem)
		if p.origin > c.cut || p.origin == c.cut && !stops {
			continue
		}
		if len(c.records) > 0 && c.plan.Mode != plan.Pull { // a pull query reads a copy, which has other offsets
			p.letter = c.records[p.origin]
			p.Topic, p.Partition, p.Offset = c.stage.Source.Topic, int32(c.config.ID.Index), p.letter.Offset
		}
		if stops {
			c.cut, c.stopped = p.origin, new(p.Problem)
			return nil
		}
		c.counters[p.Reason] += p.count
		if p.Reason == PartlyRead && errors.Is(p.Err, errPlaceholder) {
			c.incidents[Placeholder]++
		}
		if p.Err != nil {
			c.env.Report(p.Problem)
		}
		if p.bad() && c.keepsDeadLetters() {
			if err := c.deadLetter(p); err != nil {
				return err
			}
		}
	}
	return nil
}

// reject drops a row at the end of the stage as a bad record. r is what could be encoded of it, or nil.
func (c *taskContext) reject(b *batch, row int, p Problem, r *record.Record) error {
	bad := rowProblem{Problem: p, origin: b.originOf(row), count: 1}
	if c.stopsAt(&p) && (!c.canCut || c.originBytes > 0) {
		return new(p) // the row has had effects, which must not be committed
	}
	if r != nil && len(c.records) == 0 && c.keepsDeadLetters() {
		bad.letter = r.Clone()
	}
	if !c.rejected || c.stopsAt(&p) {
		c.problems, c.rejected = append(c.problems, bad), true
	} else {
		c.counters[p.Reason]++ // one dead letter is enough for all rows of a table function
	}
	if c.stopsAt(&p) {
		return c.cutAt(bad.origin)
	}
	return nil
}

func (c *taskContext) keepsDeadLetters() bool {
	return c.plan.Sink != nil && c.plan.Settings.DeadLetterTopic != ""
}

// omissions lists the parts of a bad record that its dead letter can do without, in the order in which they are tried.
var omissions = [...]string{"", "headers", "value", "value,headers", "key", "key,value,headers"}

// deadLetter writes as much of a bad record as the dead-letter topic accepts. If that is nothing, it
// tells the processing log.
func (c *taskContext) deadLetter(p *rowProblem) error {
	var err error
	to := Target{Kind: ToDeadLetters}
	for _, omitted := range omissions {
		r := p.letterWithout(omitted, c.now)
		err = c.env.Check(to, &r)
		switch _, refused := errors.AsType[Refusal](err); {
		case err == nil:
			return c.env.Emit(to, &r)
		case errors.Is(err, ErrNotYet):
			return ErrReopen
		case !refused:
			return fmt.Errorf("writing to the dead-letter topic %q: %w", c.plan.Settings.DeadLetterTopic, err)
		}
	}
	lost := p.Problem
	lost.Reason, lost.InKey = Unwritable, false
	lost.Err = fmt.Errorf("the dead-letter topic %q refuses the dead letter: %w", c.plan.Settings.DeadLetterTopic, err)
	c.env.Report(lost)
	return nil
}

// letterWithout returns a dead letter, with the bad record's origin and the reason. It gets the clock's time, because
// retention would remove an old record at once. The origin replaces an omitted key, because a compacted topic needs one.
func (p *rowProblem) letterWithout(omitted string, now int64) record.Record {
	r := record.Record{Timestamp: now, Key: p.letter.Key, Value: p.letter.Value}
	if strings.Contains(omitted, "key") {
		r.Key = fmt.Appendf(nil, "%s/%d/%d", p.Topic, p.Partition, p.Offset)
	}
	if strings.Contains(omitted, "value") {
		r.Value = nil
	}
	if !strings.Contains(omitted, "headers") {
		for name, value := range p.letter.Headers.All() {
			r.Headers.Add(string(name), value)
		}
	}
	r.Headers.Add(HeaderReason, []byte(p.Reason.String()))
	r.Headers.Add(HeaderError, []byte(p.Err.Error()))
	if omitted != "" {
		r.Headers.Add(HeaderOmitted, []byte(omitted))
	}
	if p.Topic != "" {
		r.Headers.Add(HeaderTopic, []byte(p.Topic))
		r.Headers.Add(HeaderPartition, strconv.AppendInt(nil, int64(p.Partition), 10))
		r.Headers.Add(HeaderOffset, strconv.AppendInt(nil, int64(p.Offset), 10))
	}
	return r
}

var errRowOutput = fmt.Errorf("the results of one row are larger than %d MiB", maxRowOutputBytes>>20)

// begin is called at the end of the stage before each row. It cuts a batch that has produced enough.
func (c *taskContext) begin(b *batch, row int) error {
	if origin := b.originOf(row); origin != c.origin {
		if c.canCut && c.outputBytes >= stepOutputBytes {
			return c.cutAt(origin)
		}
		c.origin, c.originBytes, c.rejected = origin, 0, false
	}
	return nil
}

// charge accounts for the output of the row that begin has announced, unless that is too much.
func (c *taskContext) charge(bytes int) error {
	if c.originBytes+bytes > maxRowOutputBytes {
		return errRowOutput
	}
	c.originBytes, c.outputBytes = c.originBytes+bytes, c.outputBytes+bytes
	c.stepSize.add(bytes)
	return nil
}
