package console

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/topics"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// streamRow is a stream in the list of streams, or on its own page.
type streamRow struct {
	apitypes.Stream
	// AMQP is set for a queue of the type stream, which Redis clients can use too.
	AMQP bool
}

func (q *request) streamRow(s *apitypes.Stream) *streamRow {
	x, _ := q.logs().Lookup(s.Name)
	return &streamRow{Stream: *s, AMQP: x.IsStream}
}

// Kinesis reports whether the stream is a Kinesis stream.
func (s *streamRow) Kinesis() bool { return s.Type == apitypes.KinesisStream }

// IsTopic reports whether it is a Kafka topic, which only its own page trims or deletes.
func (s *streamRow) IsTopic() bool { return s.Type == apitypes.TypeTopic }

// Retention returns the retention in words.
func (s *streamRow) Retention() string {
	switch {
	case s.RetentionMs == nil:
		return hiddenSetting
	case *s.RetentionMs < 0:
		return "unlimited"
	}
	return millis(*s.RetentionMs)
}

// RetentionHours returns the retention of a Kinesis stream, which is never hidden.
func (s *streamRow) RetentionHours() int64 { return *s.RetentionMs / time.Hour.Milliseconds() }

func streamsView(q *request) (*view, error) {
	streams, err := topics.For(q.ops).Streams(q.Context())
	if err != nil {
		return nil, err
	}
	var all []*streamRow
	for _, s := range streams {
		all = append(all, q.streamRow(&s))
	}
	p := arrange(q, all, columns[*streamRow]{
		"stream":  func(a, b *streamRow) int { return compareNames(a.Name, b.Name) },
		"entries": func(a, b *streamRow) int { return cmp.Compare(a.Entries, b.Entries) },
		"size":    func(a, b *streamRow) int { return cmp.Compare(a.Bytes, b.Bytes) },
	}, "stream", func(s *streamRow) string { return s.Name + " " + s.Type })
	page := &streamsPage{table: p}
	if page.Sets, err = topics.For(q.ops).SortedSets(q.Context()); err != nil { // the streams are shown even if a shard is silent
		page.SetsUnknown = err.Error()
	}
	slices.SortStableFunc(page.Sets, func(a, b apitypes.SortedSet) int { return cmp.Compare(b.Bytes, a.Bytes) })
	page.TotalSets, page.Sets = len(page.Sets), page.Sets[:min(len(page.Sets), shownSets)]
	return &view{page: "streams", Title: "Streams", Data: page}, nil
}

// shownSets is the number of sorted sets that the list of streams shows, the largest first.
const shownSets = 20

// streamsPage is the list of streams, and the sorted sets that Redis clients keep beside them.
type streamsPage struct {
	table[*streamRow]
	Sets        []apitypes.SortedSet
	TotalSets   int
	SetsUnknown string // why they could not be listed
}

// streamPage is one stream.
type streamPage struct {
	streamRow
	Rows                         []entryRow // set only for a Redis stream
	MayRead, MayAlter, MayDelete bool
}

// shardPair is two adjacent shards. Label shows only their numbers, which fit a phone.
type shardPair struct{ IDs, Label string }

// AdjacentShards returns the pairs of open shards that can be merged.
func (p *streamPage) AdjacentShards() (pairs []shardPair) {
	number := func(id string) string { return cmp.Or(strings.TrimLeft(strings.TrimPrefix(id, "shardId-"), "0"), "0") }
	open := slices.DeleteFunc(slices.Clone(p.Shards), func(s apitypes.StreamShard) bool { return !s.Open })
	slices.SortFunc(open, func(a, b apitypes.StreamShard) int { // the keys are decimal numbers
		return cmp.Or(cmp.Compare(len(a.FirstKey), len(b.FirstKey)), cmp.Compare(a.FirstKey, b.FirstKey))
	})
	for i := 1; i < len(open); i++ {
		a, b := open[i-1].ID, open[i].ID
		pairs = append(pairs, shardPair{a + " and " + b, "Shards " + number(a) + " and " + number(b)})
	}
	return pairs
}

// entryRow is an entry of a Redis stream, with its fields as truncated text.
type entryRow struct {
	ID, Fields string
	Offset     int64
}

func streamView(q *request) (*view, error) {
	name := q.FormValue("name")
	s, err := topics.For(q.ops).Stream(q.Context(), name)
	if err != nil {
		return nil, err
	}
	p := &streamPage{
		streamRow: *q.streamRow(&s), MayRead: q.mayRead(name) == nil,
		MayAlter: q.may(access.Alter, access.Topic, name) == nil, MayDelete: q.may(access.Delete, access.Topic, name) == nil,
	}
	if p.MayRead && !p.Kinesis() {
		entries, err := topics.For(q.ops).StreamEntries(q.Context(), name, strings.TrimSpace(q.FormValue("from")), pageRows)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			p.Rows = append(p.Rows, entryRow{e.ID, fmt.Sprintf("%.200s", e.FieldText()), e.Offset})
		}
	}
	return &view{page: "stream", Title: name, Data: p}, nil
}

// streamChange reads the settings of a Kinesis stream from a form.
func (q *request) streamChange() (c apitypes.StreamChange, err error) {
	c.Shards, err = q.number("shards", 0, 1, math.MaxInt64)
	if err == nil {
		c.RetentionHours, err = q.number("hours", 0, 1, math.MaxInt64)
	}
	return c, err
}

// doneWithStream reports an error, or else a success on the page of the request's stream.
func (q *request) doneWithStream(err error, format string, args ...any) (*view, error) {
	if err != nil {
		return nil, err
	}
	return q.done("stream", []string{"name", q.FormValue("name")}, format, args...)
}

func newStream(q *request) (*view, error) {
	name := q.FormValue("name")
	settings, err := q.streamChange()
	if err == nil {
		err = topics.For(q.ops).CreateStream(q.Context(), name, apitypes.NewStream{Type: q.FormValue("type"), StreamChange: settings})
	}
	return q.doneWithStream(err, "The stream %s was created.", name)
}

func alterStream(q *request) (*view, error) {
	change, err := q.streamChange()
	if err == nil {
		err = topics.For(q.ops).AlterStream(q.Context(), q.FormValue("name"), change)
	}
	return q.doneWithStream(err, "The stream was changed.")
}

func splitShard(q *request) (*view, error) {
	split := apitypes.ShardSplit{Shard: q.FormValue("shard"), HashKey: strings.TrimSpace(q.FormValue("key"))}
	return q.doneWithStream(topics.For(q.ops).SplitShard(q.Context(), q.FormValue("name"), split), "%s was split.", split.Shard)
}

func mergeShards(q *request) (*view, error) {
	var merge apitypes.ShardMerge
	merge.Shard, merge.Adjacent, _ = strings.Cut(q.FormValue("shards"), " and ")
	return q.doneWithStream(topics.For(q.ops).MergeShards(q.Context(), q.FormValue("name"), merge), "%s were merged.", q.FormValue("shards"))
}

func trimStream(q *request) (*view, error) {
	var deleted int64
	keep, err := q.number("keep", -1, 0, math.MaxInt64) // a missing field gives -1, which package ops refuses
	if err == nil {
		deleted, err = topics.For(q.ops).TrimStream(q.Context(), q.FormValue("name"), apitypes.StreamTrim{Keep: keep})
	}
	return q.doneWithStream(err, "Deleted %s.", count(deleted, "record"))
}

func registerConsumer(q *request) (*view, error) {
	consumer := strings.TrimSpace(q.FormValue("consumer"))
	return q.doneWithStream(topics.For(q.ops).RegisterStreamConsumer(q.Context(), q.FormValue("name"), consumer),
		"%s was registered.", consumer)
}

func deregisterConsumer(q *request) (*view, error) {
	consumer := q.FormValue("consumer")
	return q.doneWithStream(topics.For(q.ops).DeregisterStreamConsumer(q.Context(), q.FormValue("name"), consumer),
		"%s was deregistered.", consumer)
}

func deleteStream(q *request) (*view, error) {
	name := q.FormValue("name")
	trash, err := topics.For(q.ops).DeleteStream(q.Context(), name, q.permanent())
	if err != nil {
		return nil, err
	}
	return q.done("streams", nil, "The stream %s was deleted.%s", name, trashNote(trash))
}
