package connect

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/lib/murmur"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// writer is the part of a task's steps that applies changes.
type writer struct {
	// taken holds the changes up to shared.handed = takenAt. Those before next are applied, and their headers
	// end at nextHeader.
	taken            changes
	takenAt          uint64
	next, nextHeader int
	// targets lists the topics that were written in this epoch.
	targets []*target
	// sticky chooses the partition of records without a key. It changes with each commit.
	sticky  uint32
	headers record.Headers
	// source is the memory of a source's position.
	source []byte
}

// applyChanges adds whole groups of changes to the commit while the budget lasts. After an error the
// current group is not applied.
func (t *task) applyChanges(now time.Time, budget job.Budget) error {
	list := t.taken.list
	for groups := 0; t.next < len(list); groups++ {
		if t.env.Full() || groups%32 == 0 && budget.Spent() {
			return nil
		}
		end := t.next
		for list[end].kind == writeRecord {
			end++
		}
		// Add checks a record too, so a single one needs no pass of its own.
		if end-t.next > 1 {
			if _, err := t.writeRecords(now, list[t.next:end], false); err != nil {
				return err
			}
		}
		nextHeader, err := t.writeRecords(now, list[t.next:end], true)
		if err != nil {
			return err
		}
		t.move(&list[end])
		t.next, t.nextHeader = end+1, nextHeader
		if t.next == len(list) {
			t.applied = t.takenAt
		}
	}
	return nil
}

// move applies the change that ends a group.
func (t *task) move(c *change) {
	t.env.Hold(0)
	switch p := t.position; c.kind {
	case advanceSource:
		t.source = append(t.source[:0], t.taken.get(c.value)...)
		p.source = t.source
	case advanceInput:
		p.inputs[c.index].advance(c.number)
		t.counted[countRecords] += c.written
	case storeInput:
		p.inputs[c.index].state = bytes.Clone(t.taken.get(c.value))
	case rejectInput:
		p.inputs[c.index].reject(c.number, t.rejectedLimit())
		t.counted[countRejected]++
	case confirmPositions:
		t.flush.confirmed = uint64(c.number)
	case completeFlush:
		t.env.FlushedUpTo(uint64(c.number))
	default:
	}
}

// writeRecords checks the records of a group, and with add also adds them to the commit. It returns the
// end of their headers.
func (t *task) writeRecords(now time.Time, records []change, add bool) (nextHeader int, _ error) {
	nextHeader = t.nextHeader
	for i := range records {
		c := &records[i]
		t.headers.Reset()
		for _, h := range t.taken.headers[nextHeader : nextHeader+c.headers] {
			t.headers.Add(data.StringOf(t.taken.get(h.name)).Text(), t.taken.get(h.value))
		}
		nextHeader += c.headers
		r := record.Record{Timestamp: c.number, Key: t.taken.get(c.key), Value: t.taken.get(c.value), Headers: t.headers}
		if r.Timestamp <= 0 {
			r.Timestamp = now.UnixMilli()
		}
		out, err := t.outputOf(c, r.Key)
		switch {
		case errors.Is(err, errNoPartition):
		case err != nil:
			return 0, err
		case add:
			err = out.Add(&r)
		default:
			err = out.Check(&r)
		}
		if err := t.written(now, c.target, &r, err, add); err != nil {
			return 0, err
		}
	}
	return nextHeader, nil
}

// written handles the outcome of checking or adding a record. A source may skip a record that its topic
// refuses. A sink never drops a dead letter.
func (t *task) written(now time.Time, to *target, r *record.Record, err error, added bool) error {
	switch {
	case to.feed != 0:
		return err
	case err == nil && added && !t.spec.Sink:
		t.counted[countRecords]++
	case err == nil || errors.Is(err, job.ErrNotYet):
		return err
	case t.spec.Sink:
		return fmt.Errorf("the topic %q refuses a record: %w", to.name, err)
	case !to.tolerant:
		return fmt.Errorf("the topic %q refuses a record: %w. %s%s", to.name, err, t.howToFit(to, r, err), howToSkip)
	case added:
		t.counted[countRejected]++
		t.position.rejection = jobstate.ShortError(fmt.Sprintf("the topic %q refused it: %v", to.name, err))
		t.position.rejectedAt = now.UnixMilli()
	}
	return nil
}

// errNoPartition is a record's fault, since a transform can take the partition from its data.
var errNoPartition = errors.New("it has too few partitions")

// outputOf returns the output for a record's partition.
func (t *task) outputOf(c *change, key []byte) (_ *job.Output, err error) {
	to := c.target
	if to.feed != 0 {
		return t.env.ToFeed(to.feed), nil
	}
	if to.outputs == nil {
		if err := t.openTarget(to); err != nil {
			return nil, err
		}
		t.targets = append(t.targets, to)
		if !t.spec.Sink && !slices.Contains(t.position.topics, to.id) {
			t.position.topics = append(t.position.topics, to.id)
		}
	}
	number, count := int(c.index), uint32(len(to.outputs))
	switch {
	case number >= len(to.outputs):
		return nil, fmt.Errorf("%w: the record is for partition %d, and there are %d", errNoPartition, number, count)
	case number >= 0:
	case key != nil:
		number = int(murmur.Sum(key) % count)
	default:
		number = int(t.sticky % count)
	}
	if to.outputs[number] == nil {
		to.outputs[number], err = t.env.Sink(to.id, number)
		if err == nil {
			to.outputs[number].Compress(to.codec)
		}
	}
	return to.outputs[number], err
}

// openTarget checks the owner's right to write to a topic, and takes note of new partitions.
func (t *task) openTarget(to *target) error {
	if err := t.authorize(access.Produce, to.name); err != nil {
		return err
	}
	n, err := t.env.SinkPartitions(to.id)
	if n > len(to.outputs) {
		to.outputs = append(to.outputs, make([]*job.Output, n-len(to.outputs))...)
	}
	return err
}
