package connect

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/record"
)

// sinkRun implements plugin.SinkTask.
type sinkRun struct {
	*run
	partitions []plugin.Partition
	// letters is the dead-letter topic, or nil.
	letters *target
	// records is the memory of the latest Poll.
	records []plugin.SinkRecord
	// These have an element for each partition. legacyEnds has the results of task.legacyEnd.
	inFlight   []inFlight
	lastRead   []plugin.Fingerprint
	legacyEnds []int64
	// sqlTopics also has one for each. It is as of sqlRevision, a revision of the tenant's streams and tables.
	sqlTopics   []plugin.SQLTopic
	sqlRevision uint64
	// format is the value of stream.format. entry is scratch space.
	format string
	entry  []byte
	// omits says that noteOmission has found a field.
	omits bool
}

func (r *run) runSink(ctx context.Context, sink plugin.Sink) (err error) {
	s := &sinkRun{run: r, format: r.config.String(streamFormatName), inFlight: make([]inFlight, len(r.task.inputs))}
	defer s.releaseMemory()
	for i, in := range r.task.inputs {
		p := in.Partition
		p.Offset, p.State = r.positions[i].offset, r.positions[i].state
		s.partitions, s.lastRead = append(s.partitions, p), append(s.lastRead, plugin.Fingerprint{})
		s.legacyEnds = append(s.legacyEnds, r.task.legacyEnd(in.key))
		s.SeekTo(i, p.Offset)
		s.Pause(i, false)
	}
	s.sqlTopics = make([]plugin.SQLTopic, len(s.partitions))
	s.findSQLTopics()
	if s.letters, err = r.deadLetterTopic(ctx); err != nil {
		return err
	}
	return sink.RunSink(ctx, s)
}

// deadLetterTopic returns the topic that the settings name for skipped records, or nil.
func (r *run) deadLetterTopic(ctx context.Context) (to *target, err error) {
	if name := r.config.String(deadLettersName); name != "" && r.pipeline.tolerant {
		to, err = r.target(ctx, name)
	}
	return to, err
}

func (s *sinkRun) Partitions() []plugin.Partition { return s.partitions }

// withPoll uses the task's request for records while there is none under way.
func (s *sinkRun) withPoll(use func(*poll)) {
	s.task.mu.Lock()
	defer s.task.mu.Unlock()
	use(&s.task.shared.poll)
}

func (s *sinkRun) Polled(input int) (offset int64) {
	s.withPoll(func(p *poll) { offset = p.next[input] })
	return offset
}

func (s *sinkRun) SeekTo(input int, offset int64) {
	s.inFlight[input].remove(offset, math.MaxInt64)
	if s.lastRead[input].Offset >= offset {
		s.lastRead[input] = plugin.Fingerprint{}
	}
	s.withPoll(func(p *poll) { p.next[input] = max(offset, 0) })
}

func (s *sinkRun) Pause(input int, paused bool) {
	s.withPoll(func(p *poll) { p.paused[input] = paused })
}

func (s *sinkRun) Poll(ctx context.Context, limit int, wait time.Duration) ([]plugin.SinkRecord, error) {
	clear(s.records)
	s.pipeline.arena.Reset()
	s.withPoll(func(p *poll) {
		p.limit, p.tried, p.moved, p.records = max(limit, 1), false, false, s.records[:0]
		s.task.memory.keep(0)
	})
	s.task.env.Wake()
	_, err := s.await(ctx, forever, func(s *shared) bool { return s.poll.tried })
	if err == nil {
		_, err = s.await(ctx, max(wait, 0), func(now *shared) bool { return now.poll.moved || now.flushAsked > s.confirmed })
	}
	s.withPoll(func(p *poll) { s.records, p.records, p.limit = p.records, nil, 0 })
	if err != nil {
		return nil, err
	}
	kept, rejected, err := s.decode()
	if rejected && err == nil {
		err = s.Commit(ctx)
	}
	if err != nil {
		return nil, err
	}
	for i := range kept {
		s.inFlight[kept[i].Input].add(int64(kept[i].Raw.Offset))
	}
	return kept, nil
}

// decode returns the records that the connector receives, and whether others were rejected. It returns an
// error only for the first record, so that the connector can write all records before a bad one.
func (s *sinkRun) decode() (kept []plugin.SinkRecord, rejected bool, _ error) {
	s.findSQLTopics()
	kept = s.records[:0]
	for i := range s.records {
		r := &s.records[i]
		r.Legacy = int64(r.Raw.Offset) < s.legacyEnds[r.Input]
		if s.positions[r.Input].isRejected(int64(r.Raw.Offset)) {
			s.lastRead[r.Input] = r.Fingerprint()
			continue
		}
		keep := false
		raw, err := s.presented(r)
		if err == nil {
			keep, err = s.pipeline.decode(r, &raw, s.partitions[r.Input].Topic, s.partitions[r.Input].Number)
		}
		if bad, ok := errors.AsType[*recordError](err); ok {
			s.explainFormat(r.Input, bad)
			err = s.reject(r, bad)
			rejected = rejected || err == nil
		}
		if err != nil {
			for _, unread := range slices.Backward(s.records[i:]) {
				s.SeekTo(unread.Input, int64(unread.Raw.Offset))
			}
			if i == 0 {
				return nil, false, err
			}
			break
		}
		s.lastRead[r.Input] = r.Fingerprint()
		if keep {
			s.noteOmission(r)
			kept = append(kept, *r)
		}
	}
	return kept, rejected, nil
}

func (s *sinkRun) Advance(input int, offset int64) {
	if s.positions[input].offset != offset {
		s.positions[input].advance(offset)
		s.hand(change{kind: advanceInput, index: int32(input), number: offset, written: s.inFlight[input].remove(0, offset)})
	}
}

func (s *sinkRun) ConfirmPositions(check func() error) error {
	asked := s.FlushAsked()
	if asked <= s.confirmed {
		return nil
	}
	if err := check(); err != nil {
		return err
	}
	s.confirmed = asked
	s.hand(change{kind: confirmPositions, number: int64(asked)})
	return nil
}

func (s *sinkRun) Store(input int, state []byte) {
	if len(state) > maxStateBytes {
		panic(fmt.Sprintf("a sink stores %d bytes for a partition", len(state)))
	}
	s.positions[input].state = bytes.Clone(state)
	s.hand(change{kind: storeInput, index: int32(input), value: s.open.keep(state)})
}

func (s *sinkRun) Reject(r *plugin.SinkRecord, cause error) error {
	return s.reject(r, &recordError{"TASK_PUT", s.class.Names[0], cause})
}

func (s *sinkRun) reject(r *plugin.SinkRecord, cause *recordError) error {
	from, offset := &s.partitions[r.Input], int64(r.Raw.Offset)
	if s.positions[r.Input].isRejected(offset) {
		return nil
	}
	if err := s.tolerate(fmt.Sprintf("offset %d of partition %d of %q", offset, from.Number, from.Topic), cause); err != nil {
		return err
	}
	if s.letters != nil {
		s.addLetter(s.letters, from, &r.Raw, cause)
	}
	s.inFlight[r.Input].remove(offset, offset+1)
	s.positions[r.Input].reject(offset, s.task.rejectedLimit())
	s.hand(change{kind: rejectInput, index: int32(r.Input), number: offset})
	return nil
}

// addLetter adds a dead letter to the open group: the stored record, perhaps with Connect's headers. It gets
// the current time, so that retention does not remove it at once.
func (r *run) addLetter(to *target, from *plugin.Partition, raw *record.Record, cause *recordError) {
	c := &r.open
	before := len(c.headers)
	for name, value := range raw.Headers.All() {
		c.headers = append(c.headers, header{c.keep(name), c.keep(value)})
	}
	if r.config.Bool(letterHeadersName) {
		exception := "org.apache.kafka.connect.errors.DataException"
		for _, h := range [...][2]string{
			{"topic", from.Topic},
			{"partition", strconv.Itoa(int(from.Number))},
			{"offset", strconv.FormatInt(int64(raw.Offset), 10)},
			{"connector.name", r.task.job.Name},
			{"task.id", strconv.Itoa(r.task.id.Task)},
			{"stage", cause.stage},
			{"class.name", cause.class},
			{"exception.class.name", exception},
			{"exception.message", r.describe(cause)},
			{"exception.stacktrace", exception + ": " + r.describe(cause)},
		} {
			c.headers = append(c.headers, header{c.keep([]byte("__connect.errors." + h[0])), c.keep([]byte(h[1]))})
		}
	}
	c.list = append(c.list, change{index: -1, target: to, key: c.keep(raw.Key), value: c.keep(raw.Value), headers: len(c.headers) - before})
}
