// Package sinktest runs a sink connector without a broker, on records in memory and in virtual time.
package sinktest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/record"
)

// ErrIdle ends a run that has had nothing to read for Task.Patience.
var ErrIdle = errors.New("no more records")

// Connector returns a class's connector for the given settings, or all that is wrong with them.
func Connector(t testing.TB, class *plugin.Class, settings map[string]string) (plugin.Connector, error) {
	t.Helper()
	table := append(slices.Clone(class.Settings), plugin.Setting{Name: "tasks.max", Type: plugin.Int, Default: class.Defaults["tasks.max"]})
	config, problems := plugin.Parse(table, settings)
	for _, p := range problems {
		if !p.Warning {
			return nil, p
		}
	}
	return class.New(config, &plugin.Host{Dial: new(net.Dialer).DialContext, SpoolDir: t.TempDir(), Version: "test"})
}

// Task is a plugin.SinkTask. Only Commit makes its positions and states durable.
type Task struct {
	// Records holds each partition's records, in the order of their offsets.
	Records [][]plugin.SinkRecord
	// Committed is what the next run starts from.
	Committed []plugin.Partition
	// Rejected has the offsets that were rejected, by partition. Problems has what was reported, without repeats.
	Rejected map[int][]int64
	Problems []string
	// Time passes only while the connector waits. Patience is how long a run waits for records.
	Time     time.Time
	Patience time.Duration
	// Revision, Epoch, Cluster and Recoveries are those of the task's ID.
	Revision, Epoch uint64
	Cluster         [16]byte
	Recoveries      uint32
	// Legacy and History describe the records that Add appends. History is the time of their entry ids.
	Legacy  bool
	History record.LogTime
	// Scarce makes Reserve fail.
	Scarce bool
	// Encoded has the bytes that each call of Encode has asked for.
	Encoded []int

	current []plugin.Partition
	next    []int64
	paused  []bool
	idle    time.Duration
}

// NewTask returns a task for the given number of empty partitions of the topic "t".
func NewTask(partitions int) *Task {
	t := &Task{
		Records:  make([][]plugin.SinkRecord, partitions),
		Rejected: map[int][]int64{},
		Epoch:    1,
		Time:     time.Date(2026, 3, 9, 10, 59, 0, 0, time.UTC),
	}
	for i := range partitions {
		t.Committed = append(t.Committed, plugin.Partition{Topic: "t", TopicID: [16]byte{1}, Number: int32(i)})
	}
	return t
}

// Add appends a record to a partition.
func (t *Task) Add(input int, r plugin.Record) {
	r.Topic = t.Committed[input].Topic
	offset := t.end(input)
	t.Records[input] = append(t.Records[input], plugin.SinkRecord{
		Record: r, Input: input, Raw: record.Record{Offset: record.Offset(offset)},
		EntryID: record.EntryID{Time: t.History, Seq: uint64(offset) + 1}, Legacy: t.Legacy,
	})
}

func (t *Task) end(input int) int64 {
	if all := t.Records[input]; len(all) > 0 {
		return int64(all[len(all)-1].Raw.Offset) + 1
	}
	return 0
}

// Run runs the connector from the last commit. If it becomes idle, Run commits and returns nil.
func (t *Task) Run(ctx context.Context, c plugin.Connector) error {
	t.current, t.next, t.paused, t.idle = slices.Clone(t.Committed), nil, make([]bool, len(t.Committed)), 0
	for _, p := range t.Committed {
		t.next = append(t.next, p.Offset)
	}
	sink, _ := c.(plugin.Sink)
	if err := sink.RunSink(ctx, t); !errors.Is(err, ErrIdle) {
		return err
	}
	return t.Commit(ctx)
}

// Poll implements plugin.SinkTask.
func (t *Task) Poll(ctx context.Context, limit int, wait time.Duration) (records []plugin.SinkRecord, err error) {
	for input, all := range t.Records {
		for _, r := range all {
			if offset := int64(r.Raw.Offset); !t.paused[input] && offset >= t.next[input] && len(records) < limit {
				t.next[input] = offset + 1
				if !slices.Contains(t.Rejected[input], offset) {
					records = append(records, r)
				}
			}
		}
	}
	if len(records) > 0 {
		t.idle = 0
		return records, nil
	}
	if !slices.Contains(t.paused, true) {
		if t.idle > t.Patience {
			return nil, ErrIdle
		}
		t.idle += wait
	}
	return nil, t.Sleep(ctx, wait)
}

// ID implements plugin.Task.
func (t *Task) ID() plugin.TaskID {
	return plugin.TaskID{Connector: "test", Job: 1, Revision: t.Revision, Epoch: t.Epoch, Cluster: t.Cluster, Recoveries: t.Recoveries}
}

// Now implements plugin.Task.
func (t *Task) Now() time.Time { return t.Time }

// Mono implements plugin.Task.
func (t *Task) Mono() time.Duration { return time.Duration(t.Time.UnixNano()) }

// Sleep implements plugin.Task.
func (t *Task) Sleep(ctx context.Context, d time.Duration) error {
	t.Time = t.Time.Add(d)
	return ctx.Err()
}

// Wake implements plugin.Task.
func (*Task) Wake() {}

// Commit implements plugin.Task.
func (t *Task) Commit(context.Context) error {
	t.Committed = slices.Clone(t.current)
	return nil
}

// Report implements plugin.Task.
func (t *Task) Report(problem error) {
	text := ""
	if problem != nil {
		text = problem.Error()
	}
	t.Problems = slices.Compact(append(t.Problems, text))
}

// AcceptsRollback implements plugin.Task.
func (*Task) AcceptsRollback() bool { return false }

// Show implements plugin.Task.
func (*Task) Show(...plugin.Fact) {}

// Share implements plugin.Task.
func (*Task) Share(open func() (io.Closer, error)) (io.Closer, error) { return open() }

// Partitions implements plugin.SinkTask.
func (t *Task) Partitions() []plugin.Partition { return slices.Clone(t.Committed) }

// Polled implements plugin.SinkTask.
func (t *Task) Polled(input int) int64 { return t.next[input] }

// LastRead implements plugin.SinkTask.
func (t *Task) LastRead(input int) (last plugin.Fingerprint) {
	for _, r := range t.Records[input] {
		if int64(r.Raw.Offset) < t.next[input] {
			last = r.Fingerprint()
		}
	}
	return last
}

// Verify implements plugin.SinkTask, for a partition from which no record has been removed.
func (t *Task) Verify(_ context.Context, input int, stored plugin.Position) (plugin.Position, error) {
	rollback := &plugin.RollbackError{Topic: t.Committed[input].Topic, Partition: t.Committed[input].Number, Stored: stored.Offset}
	for _, r := range t.Records[input] {
		if f := r.Fingerprint(); f == stored.Last {
			return stored, nil
		} else if f.ID.Compare(stored.Last.ID) < 0 {
			rollback.Resume = plugin.Position{Offset: f.Offset + 1, Last: f}
		}
	}
	return stored, rollback
}

// SeekTo implements plugin.SinkTask.
func (t *Task) SeekTo(input int, offset int64) { t.next[input] = offset }

// Pause implements plugin.SinkTask.
func (t *Task) Pause(input int, paused bool) { t.paused[input] = paused }

// Advance implements plugin.SinkTask.
func (t *Task) Advance(input int, offset int64) { t.current[input].Offset = offset }

// Store implements plugin.SinkTask.
func (t *Task) Store(input int, state []byte) { t.current[input].State = bytes.Clone(state) }

// Reserve implements plugin.SinkTask.
func (t *Task) Reserve(int) bool { return !t.Scarce }

// Encode implements plugin.SinkTask.
func (t *Task) Encode(_ context.Context, bytes int, encode func() error) error {
	t.Encoded = append(t.Encoded, bytes)
	return encode()
}

// Reject implements plugin.SinkTask, with errors.tolerance=all.
func (t *Task) Reject(r *plugin.SinkRecord, _ error) error {
	t.Rejected[r.Input] = append(t.Rejected[r.Input], int64(r.Raw.Offset))
	return nil
}
