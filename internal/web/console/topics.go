package console

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/browse"
	"github.com/polylog-mq/polylog/internal/ops/topics"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// topicRow is a row of the topic list.
type topicRow struct {
	logRow
	Keeps string // the retention, in words
}

type topicsPage struct {
	table[*topicRow]
	Partitions int32 // the default for new topics
}

func topicsView(q *request) (*view, error) {
	p := &topicsPage{Partitions: ops.FactsOf(q.c.node).DefaultPartitions}
	if err := q.renewBounds(); err != nil {
		return nil, err
	}
	var all []*topicRow
	for _, parts := range q.topicLogs() {
		all = append(all, &topicRow{*q.logRow(parts), q.retention(parts[0])})
	}
	p.table = arrange(q, all, columns[*topicRow]{
		"topic":      func(a, b *topicRow) int { return compareNames(a.Name, b.Name) },
		"partitions": func(a, b *topicRow) int { return cmp.Compare(a.Parts, b.Parts) },
		"records":    func(a, b *topicRow) int { return cmp.Compare(a.Records, b.Records) },
		"size":       func(a, b *topicRow) int { return cmp.Compare(a.Size, b.Size) },
		"in":         func(a, b *topicRow) int { return cmp.Compare(a.In, b.In) },
	}, "topic", func(r *topicRow) string { return r.Name })
	return &view{page: "topics", Title: "Topics", Data: p}, nil
}

// topicLogs returns the partitions of each topic that the user may see. Only the default vhost lists topics.
func (q *request) topicLogs() (all [][]*browse.Log) {
	if q.vhost != ops.DefaultVhost {
		return nil
	}
	for _, t := range q.logs().ListTopics() {
		if parts, err := q.logs().Open(access.Describe, t.Name); err == nil { // otherwise it was just deleted
			all = append(all, parts)
		}
	}
	return all
}

// hiddenSetting stands for a setting that the user may not see.
const hiddenSetting = "hidden"

// retention says in a few words how long a topic keeps its records.
func (q *request) retention(x *browse.Log) string {
	s, visible := q.logs().Retention(x)
	if !visible {
		return hiddenSetting
	}
	var all []string
	if s.Compact {
		all = append(all, "latest record per key")
	}
	if s.Ms >= 0 {
		all = append(all, millis(s.Ms))
	}
	if s.Bytes >= 0 {
		all = append(all, display.Size(s.Bytes)+" per partition")
	}
	if len(all) == 0 {
		return "all"
	}
	return strings.Join(all, ", ")
}

// topicPage is one topic.
type topicPage struct {
	messagesPage
	*browse.TopicDetails
	Keeps    string
	Changed  []configRow // settings that differ from the defaults
	Others   []configRow
	Idle     []configRow // stored for Kafka clients, without effect
	MayAlter bool
	// TieredBytes and LocalBytes are sums over the partitions.
	TieredBytes, LocalBytes int64
}

// configRow is a setting of a topic.
type configRow struct {
	Name, Value, Default, Doc string
	Says                      string // the value in human-readable form
}

func topicView(q *request) (*view, error) {
	name := q.FormValue("name")
	d, err := q.logs().TopicDetails(q.Context(), name)
	if err != nil {
		return nil, err
	}
	p := &topicPage{
		messagesPage: messagesPage{logRow: *q.logRow(d.Logs)}, TopicDetails: d, Keeps: q.retention(d.Logs[0]),
		MayAlter: q.may(alterQueue.action, alterQueue.on, name) == nil,
	}
	p.describe(q, d.Logs)
	for _, part := range d.Partitions {
		p.TieredBytes, p.LocalBytes = p.TieredBytes+part.TieredBytes, p.LocalBytes+part.LocalBytes
	}
	for _, s := range d.Settings {
		switch row := (configRow{s.Name, s.Value, s.Default, s.Doc, says(s.Name, s.Value)}); {
		case s.Changed:
			p.Changed = append(p.Changed, row)
		case s.Honoured:
			p.Others = append(p.Others, row)
		default:
			p.Idle = append(p.Idle, row)
		}
	}
	return &view{page: "topic", Title: name, Data: p}, nil
}

// says formats a duration or size setting for humans. It returns "" if the raw value is clear
// enough.
func says(name, value string) string {
	var n int64
	if _, err := fmt.Sscan(value, &n); err != nil || n < 1000 {
		return ""
	}
	switch {
	case n == math.MaxInt64:
		return "no limit"
	case strings.HasSuffix(name, ".ms"):
		return span(time.Duration(min(n, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond)
	case strings.HasSuffix(name, ".bytes"):
		return display.Size(n)
	}
	return ""
}

func newTopic(q *request) (*view, error) {
	name := strings.TrimSpace(q.FormValue("name"))
	partitions, err := q.number("partitions", 0, 1, math.MaxInt32)
	if err != nil {
		return nil, err
	}
	t := apitypes.NewTopic{Partitions: int32(partitions)}
	if keep := q.FormValue("keep"); keep == "compact" {
		t.Settings = map[string]string{"cleanup.policy": keep}
	} else if keep != "" {
		t.Settings = map[string]string{"retention.ms": keep}
	}
	if err := topics.For(q.ops).CreateTopic(q.Context(), name, t); err != nil {
		return nil, err
	}
	return q.done("topic", []string{"name", name}, "The topic %s was created.", name)
}

// configChange reads a form that changes one setting. An empty value restores the default.
func (q *request) configChange() apitypes.ConfigChange {
	setting := strings.TrimSpace(q.FormValue("setting"))
	if value := strings.TrimSpace(q.FormValue("value")); value != "" {
		return apitypes.ConfigChange{Set: map[string]string{setting: value}}
	}
	return apitypes.ConfigChange{Reset: []string{setting}}
}

func alterTopic(q *request) (*view, error) {
	name := q.FormValue("name")
	if err := topics.For(q.ops).AlterTopic(q.Context(), name, apitypes.TopicChange{ConfigChange: q.configChange()}); err != nil {
		return nil, err
	}
	return q.done("topic", []string{"name", name}, "%s was changed.", q.FormValue("setting"))
}

func growTopic(q *request) (*view, error) {
	name := q.FormValue("name")
	n, err := q.number("partitions", 0, 1, math.MaxInt32)
	if err == nil {
		err = topics.For(q.ops).AlterTopic(q.Context(), name, apitypes.TopicChange{Partitions: int32(n)})
	}
	if err != nil {
		return nil, err
	}
	return q.done("topic", []string{"name", name}, "%s has %s.", name, count(n, "partition"))
}

func deleteTopic(q *request) (*view, error) {
	name := q.FormValue("name")
	trash, err := topics.For(q.ops).DeleteTopic(q.Context(), name, q.permanent())
	if err != nil {
		return nil, err
	}
	return q.done("topics", nil, "The topic %s was deleted.%s", name, trashNote(trash))
}

func emptyTopic(q *request) (*view, error) {
	name := q.FormValue("name")
	if err := topics.For(q.ops).PurgeTopic(q.Context(), name); err != nil {
		return nil, err
	}
	return q.done("topic", []string{"name", name}, "%s was purged.", name)
}

func trimTopic(q *request) (*view, error) {
	name := q.FormValue("name")
	before, errBefore := q.number("before", -1, 0, math.MaxInt64)
	partition, errPartition := q.number("partition", -1, 0, math.MaxInt32)
	if err := cmp.Or(errBefore, errPartition); err != nil {
		return nil, err
	}
	if before < 0 {
		return nil, wrong("enter the first offset to keep")
	}
	trim := apitypes.TopicTrim{Before: before}
	if partition >= 0 {
		trim.Partitions = []int32{int32(partition)}
	}
	deleted, err := topics.For(q.ops).TrimTopic(q.Context(), name, trim)
	if err != nil {
		return nil, err
	}
	return q.done("topic", []string{"name", name}, "Deleted %s.", count(deleted, "record"))
}
