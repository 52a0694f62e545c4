package group

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// Topic is what an assignment needs to know of a topic.
type Topic struct {
	ID   record.TopicID
	UUID [16]byte
	Name string
	// Partitions is the partition count, or 0 if the topic does not exist.
	Partitions int32
}

// Partition names a partition as members do: by the uuid of its topic.
type Partition struct {
	Topic  [16]byte
	Number int32
}

func (p Partition) compare(o Partition) int {
	if p.Topic == o.Topic {
		return cmp.Compare(p.Number, o.Number)
	}
	return bytes.Compare(p.Topic[:], o.Topic[:])
}

// Partitions is a set of partitions, sorted. It is replaced and never changed, so that
// it can be shared with other goroutines.
type Partitions []Partition

// NewPartitions makes a set of a list, which it reuses.
func NewPartitions(list []Partition) Partitions {
	slices.SortFunc(list, Partition.compare)
	return slices.Compact(list)
}

// Has reports whether p is in the set.
func (ps Partitions) Has(p Partition) bool {
	_, ok := slices.BinarySearchFunc(ps, p, Partition.compare)
	return ok
}

// split returns the partitions that pass a test, and the others.
func (ps Partitions) split(test func(Partition) bool) (passed, others Partitions) {
	for _, p := range ps {
		if test(p) {
			passed = append(passed, p)
		} else {
			others = append(others, p)
		}
	}
	return passed, others
}

// byTopic splits the set into one run per topic.
func (ps Partitions) byTopic() (runs []Partitions) {
	start := 0
	for i := range ps {
		if i+1 == len(ps) || ps[i+1].Topic != ps[i].Topic {
			runs, start = append(runs, ps[start:i+1]), i+1
		}
	}
	return runs
}

// TopicPartitions is the part of an assignment that is about one topic.
type TopicPartitions struct {
	ID         record.TopicID
	UUID       [16]byte
	Name       string
	Partitions []int32
}

// topicIndex is the topics of a target assignment. It never changes.
type topicIndex struct {
	list   []Topic // sorted by name
	byName map[string]*Topic
	byUUID map[[16]byte]*Topic
	byID   map[record.TopicID]*Topic
}

func newTopicIndex(list []Topic) *topicIndex {
	x := &topicIndex{list: list, byName: map[string]*Topic{}, byUUID: map[[16]byte]*Topic{}, byID: map[record.TopicID]*Topic{}}
	for i := range list {
		t := &list[i]
		x.byName[t.Name], x.byUUID[t.UUID], x.byID[t.ID] = t, t, t
	}
	return x
}

// export groups a set by topic and adds the topic names. It omits topics that the group no
// longer reads.
func (x *topicIndex) export(ps Partitions) (out []TopicPartitions) {
	for _, run := range ps.byTopic() {
		t := x.byUUID[run[0].Topic]
		if t == nil {
			continue
		}
		numbers := make([]int32, len(run))
		for i, p := range run {
			numbers[i] = p.Number
		}
		out = append(out, TopicPartitions{ID: t.ID, UUID: t.UUID, Name: t.Name, Partitions: numbers})
	}
	return out
}

// resolve converts partitions given by topic name to a set, omitting those that do not exist.
func (x *topicIndex) resolve(named []TopicPartitions) Partitions {
	var list []Partition
	for _, n := range named {
		t := x.byName[n.Name]
		for _, number := range n.Partitions {
			if t != nil && number >= 0 && number < t.Partitions {
				list = append(list, Partition{t.UUID, number})
			}
		}
	}
	return NewPartitions(list)
}
