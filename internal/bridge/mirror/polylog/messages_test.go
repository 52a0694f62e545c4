package polylog

import (
	"bytes"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker/mirrors"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// fuzzMessage checks that whatever decodes is encoded and decoded again without a change, and passes it to use.
func fuzzMessage[T any](f *testing.F, fields func(*codec.Fields, *T), use func(*testing.T, *T), seeds ...[]byte) {
	for _, seed := range seeds {
		if list, err := decode(seed, len(seed), fields); err != nil || len(list) == 0 {
			f.Fatalf("the seed %x does not decode: %v", seed, err)
		}
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, message []byte) {
		list, err := decode(message, len(message), fields)
		if err != nil {
			return
		}
		encoded := encode(list, fields)
		if again, err := decode(encoded, len(encoded), fields); err != nil || !bytes.Equal(encode(again, fields), encoded) {
			t.Errorf("%x changes when it is decoded: %v", encoded, err)
		}
		for i := 0; use != nil && i < len(list); i++ {
			use(t, &list[i])
		}
	})
}

var declaration = &topic.Declaration{Created: 7, Lease: []byte{1}, Attributes: []byte("a"), ProtocolAttributes: []byte("{}")}

func FuzzTopics(f *testing.F) {
	seed := described{
		source.Name{Tenant: "v", Topic: "t"},
		[16]byte{1},
		2,
		[]kafkaconfig.Pair{{Name: "retention.ms", Value: "1"}},
		declaration,
		"original",
	}
	fuzzMessage(f, describedFields, func(t *testing.T, d *described) {
		if len(d.topic().Partitions) == 0 {
			t.Error("a topic has no partitions")
		}
	}, encode([]described{seed}, describedFields))
}

func FuzzEnds(f *testing.F) {
	fuzzMessage(f, endsFields, nil, encode([]source.Ends{{Start: 1, Stable: 2, High: 3}}, endsFields))
}

// Whatever a source sends, a result holds only valid batches, each with its origin.
func FuzzRecords(f *testing.F) {
	var b record.Builder
	b.Add(record.Record{Timestamp: 5, Value: []byte("v")})
	batch, _ := b.Batch()
	seed := fetched{
		consumed: true,
		Records:  mirrors.Records{High: 1, Next: 1, Batches: batch, Origins: []mirrors.Origin{{Time: 5, Queued: true, TTL: -1}}},
	}
	fuzzMessage(f, fetchedFields, func(t *testing.T, x *fetched) {
		r, n := x.result(0), 0
		err := record.Walk(r.Batches, func(batch []byte, _ record.Header) error {
			n++
			_, err := record.Validate(batch, record.Checks{})
			return err
		})
		if err != nil || n != len(r.Origins) {
			t.Errorf("%d batches have %d origins: %v", n, len(r.Origins), err)
		}
	}, encode([]fetched{seed, {Records: mirrors.Records{Diverged: true}}}, fetchedFields))
}

func FuzzState(f *testing.F) {
	fuzzMessage(f, stateFields, nil, encode([]topicState{{}, {declaration, [][]byte{{1, 2}, {}}}}, stateFields))
}

func FuzzOffsets(f *testing.F) {
	seed := source.Group{Name: "g", Offsets: []source.Offset{{Topic: "t", Partition: 1, Offset: 2, Metadata: "m"}}}
	fuzzMessage(f, groupFields, nil, encode([]source.Group{seed}, groupFields))
}

// The seeds follow docs/format/mirror.md. Only bucket 5 differs, and it has the string k or the member m of the
// sorted set k.
func FuzzItems(f *testing.F) {
	const (
		head   = "\x01\x01" + "\x01\x05" + "\x01" + "\x00\x05redis\x01k"
		text   = "\x01\x00\x01v\x00" + "\x00\x00\x00" + "\x00"
		member = "\x01\x00\x00\x00" + "\x01\x02\x82\x04" + "\x01\x01m\x00"
		tail   = "\x02\x00"
	)
	fuzzMessage(f, changesFields, nil, []byte(head+text+tail), []byte(head+member+tail))
}

// Whatever a source answers, the mirror can read its own note of that.
func FuzzSummary(f *testing.F) {
	seen := []mirrors.Log{{Point: replica.Point{Index: 9, Term: 2, Time: 7, Anchor: 5}}, {Shard: 1, Continuity: replica.Forked}}
	fuzzMessage(f, summaryFields, func(t *testing.T, s *summary) {
		result, _ := s.judge(seen)
		if logs, err := decode(result.History, len(result.History), logFields); err != nil || len(logs) != len(s.logs) {
			t.Errorf("%d logs are remembered as %d: %v", len(s.logs), len(logs), err)
		}
	}, encode([]summary{{seen, 3}}, summaryFields))
}

func TestJudgeSummary(t *testing.T) {
	log := func(id record.ShardID, term record.Term, c replica.Continuity) mirrors.Log {
		return mirrors.Log{Shard: id, Point: replica.Point{Index: 9, Term: term}, Continuity: c}
	}
	seen := []mirrors.Log{log(0, 2, replica.Continued), log(1, 2, replica.Continued)}
	for name, c := range map[string]struct {
		logs                 []mirrors.Log
		doubt, lost, newTerm bool
	}{
		"unchanged":           {logs: seen},
		"an added shard":      {logs: []mirrors.Log{seen[0], seen[1], log(2, 1, replica.Continued)}},
		"an election":         {[]mirrors.Log{seen[0], log(1, 3, replica.Continued)}, false, false, true},
		"too many elections":  {[]mirrors.Log{seen[0], log(1, 99, replica.Forgotten)}, true, false, true},
		"forked, and no more": {[]mirrors.Log{log(0, 2, replica.Forked), log(1, 2, replica.Forgotten)}, true, true, false},
		"a missing shard":     {seen[:1], true, true, true},
	} {
		if got, newTerm := (&summary{logs: c.logs}).judge(seen); (got.Doubt != "") != c.doubt || got.Lost != c.lost || newTerm != c.newTerm {
			t.Errorf("%s: the doubt is %q, lost is %v, and newTerm is %v", name, got.Doubt, got.Lost, newTerm)
		}
	}
}
