package job

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/testkit/script"
)

// fakeLogs counts one byte for each record.
type fakeLogs map[record.PartitionID]Extent

func (l fakeLogs) Create(id record.PartitionID, _ bool) { l[id] = Extent{} }
func (l fakeLogs) Drop(id record.PartitionID)           { delete(l, id) }
func (l fakeLogs) Extent(id record.PartitionID) Extent  { return l[id] }

func (fakeLogs) Recovered() bool { return false }

func (l fakeLogs) Accepts(id record.PartitionID) error {
	if _, ok := l[id]; !ok {
		return ErrNotReady
	}
	return nil
}

func (l fakeLogs) Append(id record.PartitionID, b Batches, _ int64) {
	l[id] = Extent{l[id].Start, l[id].End + record.Offset(b.Records), l[id].Bytes + b.Records}
}

func (l fakeLogs) Trim(id record.PartitionID, below record.Offset) {
	if e := l[id]; below > e.Start && below <= e.End {
		l[id] = Extent{below, e.End, int64(e.End - below)}
	}
}

func parseCommand(c *script.Command) TaskCommand {
	key, offset := Key{1, int32(c.Int("task", 0))}, record.Offset(c.Int("offset", 0))
	target := Target{Shard: 1, Partition: record.PartitionID(c.Int("partition", 0)), Task: int32(c.Int("inbox", 0))}
	var b record.Builder
	for range c.Int("records", 1) {
		b.Add(record.Record{})
	}
	batch, _ := b.Batch()
	revision, batches := uint64(c.Int("revision", 1)), Batches{Data: batch}
	return map[string]TaskCommand{
		"claim":   &Claim{Key: key, Revision: revision, InboxBytes: 2},
		"commit":  &Commit{Key: key, Epoch: uint64(c.Int("epoch", 1)), Sequence: uint64(c.Int("sequence", 1)), Outputs: []Output{{target, true, batches}}},
		"deliver": &Deliver{key, record.HiddenPartition(2, 1), offset, target, -1, batches},
		"trim":    &Trim{key, []Confirmed{{target, offset}}},
		"retire":  &Retire{key, revision},
	}[c.Name]
}

// TestScripts runs commands in shard 1, which has partition 7. Each command is encoded and
// decoded, and the state is restored from its pages after it.
func TestScripts(t *testing.T) {
	script.Run(t, "testdata/*.txt", func(t *testing.T) func(*script.Command) string {
		t.Helper()
		s, logs, pages := NewTasks(1), fakeLogs{7: {}}, map[string][]byte{}
		return func(c *script.Command) string {
			if c.Name == "dump" {
				return s.Dump()
			}
			cmd, err := DecodeTaskCommand(parseCommand(c).AppendTo(nil))
			if err != nil {
				t.Fatal(err)
			}
			result, err := s.Apply(cmd, logs)
			s.Freeze()
			s.EncodePages(func(key, value []byte) { pages[string(key)] = value }, func() bool { return true })
			maps.DeleteFunc(pages, func(_ string, value []byte) bool { return value == nil })
			s = NewTasks(1)
			for key, value := range pages {
				if err := s.RestorePage([]byte(key), value); err != nil {
					t.Fatal(err)
				}
			}
			if err != nil {
				return err.Error()
			}
			var out strings.Builder
			if c.Name == "deliver" {
				fmt.Fprintf(&out, "next=%d ", result.Next)
			}
			for _, id := range slices.Sorted(maps.Keys(logs)) {
				fmt.Fprintf(&out, "%s=[%d,%d) ", partitionName(id), logs[id].Start, logs[id].End)
			}
			return strings.TrimSpace(out.String())
		}
	})
}
