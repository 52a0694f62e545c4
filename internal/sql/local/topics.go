package local

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/murmur"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
)

// AnyPartition lets Sandbox.Produce choose the partition as Kafka's clients do, by the key's hash.
const AnyPartition = -1

// memoryTopic is a sandbox's topic. Nothing in it expires or is compacted.
type memoryTopic struct {
	plan.Topic
	partitions     []*memoryLog
	compacted      bool
	maxRecordBytes int
	// written means that the topic is, or was, the sink of a query.
	written bool
}

// check returns the reason why a server would refuse a record.
func (t *memoryTopic) check(r *record.Record) error {
	switch {
	case r.Key == nil && t.compacted:
		return errors.New("the topic is compacted, and the record has no key")
	case r.MaxSize() > t.maxRecordBytes:
		return fmt.Errorf("the record is larger than the topic's max.message.bytes, %d", t.maxRecordBytes)
	}
	return nil
}

// memoryTopics implements Topics.
type memoryTopics map[string]*memoryTopic

func (m memoryTopics) find(name string) (*memoryTopic, error) {
	if t := m[name]; t != nil {
		return t, nil
	}
	return nil, fmt.Errorf("there is no topic %q", name)
}

func (m memoryTopics) partition(topic string, partition int) (*memoryLog, error) {
	t, err := m.find(topic)
	if err != nil {
		return nil, err
	}
	if partition < 0 || partition >= len(t.partitions) {
		return nil, fmt.Errorf("the topic %q has no partition %d", topic, partition)
	}
	return t.partitions[partition], nil
}

func (m memoryTopics) Partitions(topic string) (int, error) {
	t, err := m.find(topic)
	if err != nil {
		return 0, err
	}
	return len(t.partitions), nil
}

func (m memoryTopics) Bounds(topic string, partition int) (start, end record.Offset, err error) {
	l, err := m.partition(topic, partition)
	if err != nil {
		return 0, 0, err
	}
	return l.start, l.end, nil
}

func (m memoryTopics) OffsetAt(topic string, partition int, time int64) (record.Offset, error) {
	l, err := m.partition(topic, partition)
	if err != nil {
		return 0, err
	}
	for _, b := range l.batches {
		if h, err := record.ParseHeader(b.data); err != nil || h.MaxTimestamp >= time {
			return h.BaseOffset, err
		}
	}
	return l.end, nil
}

func (m memoryTopics) Read(topic string, partition int, from record.Offset, maxBytes int, visit func([]byte) bool) (record.Offset, error) {
	l, err := m.partition(topic, partition)
	if err != nil {
		return 0, err
	}
	return l.read(from, maxBytes, visit)
}

// CreateTopic creates a topic, or gives an existing one more partitions. Of the settings it honours
// cleanup.policy and max.message.bytes.
func (s *Sandbox) CreateTopic(topic plan.Topic) error {
	if topic.Partitions > maxPartitions {
		return fmt.Errorf("the topic %q cannot have more than %d partitions in a test", topic.Name, maxPartitions)
	}
	t := s.topics[topic.Name]
	if t == nil {
		t = &memoryTopic{Topic: topic, compacted: strings.Contains(topic.Config["cleanup.policy"], "compact"), maxRecordBytes: defaultRecordBytes}
		if n, err := strconv.Atoi(topic.Config["max.message.bytes"]); err == nil {
			t.maxRecordBytes = n
		}
		s.topics[topic.Name], t.Replicas = t, max(1, t.Replicas)
	}
	for len(t.partitions) < max(1, topic.Partitions) {
		t.partitions = append(t.partitions, &memoryLog{})
	}
	t.Partitions = len(t.partitions)
	return nil
}

// Produce appends copies of records to a partition, or to AnyPartition. Queries see them in the next Flush.
func (s *Sandbox) Produce(topic string, partition int, records ...record.Record) error {
	t, err := s.topics.find(topic)
	if partition != AnyPartition {
		_, err = s.topics.partition(topic, partition)
	}
	if err != nil {
		return err
	}
	builders := make([]record.Builder, len(t.partitions))
	for _, r := range records {
		to := max(partition, 0)
		if partition == AnyPartition && r.Key != nil {
			to = int(murmur.Sum(r.Key) % uint32(len(builders)))
		}
		builders[to].Add(r)
	}
	for i, l := range t.partitions {
		if err := l.append(&builders[i]); err != nil {
			return err
		}
	}
	return nil
}

// Records returns the records of a partition from an offset on. Their bytes must not be changed.
func (s *Sandbox) Records(topic string, partition int, from record.Offset) (records []record.Record, err error) {
	l, err := s.topics.partition(topic, partition)
	if err != nil {
		return nil, err
	}
	for _, b := range l.batches[l.find(from):] {
		err = errors.Join(err, record.Records(b.data, func(r record.Record) error {
			if r.Offset >= from {
				records = append(records, r)
			}
			return nil
		}))
	}
	return records, err
}

// currentRows returns what a pull query reads: a table's topic with only the row of each key.
func (s *Sandbox) currentRows(source *plan.Source, options *Options) (Topics, error) {
	t, err := s.topics.find(source.Topic)
	if err != nil {
		return nil, err
	}
	partitions, err := s.rowsByPartition(source, len(t.partitions), options)
	if err != nil {
		return nil, err
	}
	current := &memoryTopic{Topic: t.Topic}
	for p, l := range t.partitions {
		var b record.Builder
		for _, r := range partitions[p] {
			if err := b.AddAt(r); err != nil {
				return nil, err
			}
		}
		rows := &memoryLog{}
		if b.Count() > 0 {
			data, err := b.Batch()
			if err != nil {
				return nil, err
			}
			rows.end, rows.batches = l.end, []storedBatch{{data: data, next: l.end}}
		}
		current.partitions = append(current.partitions, rows)
	}
	return memoryTopics{source.Topic: current}, nil
}

// rowsByPartition returns the records that are a table's rows, in the order of their offsets.
func (s *Sandbox) rowsByPartition(source *plan.Source, partitions int, options *Options) ([][]record.Record, error) {
	decoder, err := exec.NewTableDecoder(source, options.Schemas)
	if err != nil {
		return nil, err
	}
	type row struct {
		record.Record
		claim   exec.Claim
		deleted bool
	}
	latest := map[string]row{}
	for p := range partitions {
		records, err := s.Records(source.Topic, p, 0)
		if err != nil {
			return nil, err
		}
		last := map[string]row{}
		for _, r := range records {
			key, deleted, bad := decoder.Decode(&r, p)
			if bad.Err != nil {
				bad.Topic, bad.Partition, bad.Offset = source.Topic, int32(p), r.Offset
				options.Report(bad)
			}
			if key != nil {
				last[string(key)] = row{r, exec.Claim{Time: r.Timestamp, Partition: int64(p)}, deleted}
			}
		}
		for key, r := range last {
			if other, found := latest[key]; !found || r.claim.Compare(other.claim) > 0 {
				latest[key] = r
			}
		}
	}
	rows := make([][]record.Record, partitions)
	for _, r := range slices.SortedFunc(maps.Values(latest), func(a, b row) int { return cmp.Compare(a.Offset, b.Offset) }) {
		if !r.deleted {
			rows[r.claim.Partition] = append(rows[r.claim.Partition], r.Record)
		}
	}
	return rows, nil
}
