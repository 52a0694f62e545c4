package polylog

import (
	"encoding/hex"
	"fmt"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/items"
	"github.com/polylog-mq/polylog/internal/broker/mirrors"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// version is the first field of every message.
const version = 1

// MediaType is the media type of the messages.
const MediaType = "application/octet-stream"

// ClusterHeader is the header in which every response names its cluster, as ClusterID does.
const ClusterHeader = "Polylog-Cluster"

// ClusterID returns a cluster's id as it appears in requests and responses.
func ClusterID(b *broker.Broker) string {
	id := b.ClusterID()
	return hex.EncodeToString(id[:])
}

// The last parts of the paths that Serve answers.
const (
	Topics  = "topics"
	Ends    = "ends"
	Records = "records"
	State   = "state"
	Offsets = "offsets"
	Items   = "items"
	Summary = "summary"
)

// encode returns a message with a list.
func encode[T any](list []T, fields func(*codec.Fields, *T)) []byte {
	return codec.AppendFields([]byte{version}, func(f *codec.Fields) { codec.List(f, &list, shard.AnyLength, fields) })
}

// decode reads a message with a list of at most limit elements, which may alias it.
func decode[T any](message []byte, limit int, fields func(*codec.Fields, *T)) (list []T, err error) {
	r := codec.NewReader(message)
	if v := r.Byte(); v != version {
		r.Fail("a message of version %d, where this program knows %d", v, version)
	}
	r.Fields(func(f *codec.Fields) { codec.List(f, &list, limit, fields) })
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("reading a mirror's message: %w", err)
	}
	return list, nil
}

func idFields(f *codec.Fields, id *[16]byte) {
	b := id[:]
	f.Bytes(&b)
	f.Require(len(b) == len(id), "topic id")
	if f.Reading() {
		copy(id[:], b)
	}
}

func nameFields(f *codec.Fields, n *source.Name) {
	f.String(&n.Tenant)
	f.String(&n.Topic)
}

func declarationFields(f *codec.Fields, d **topic.Declaration) {
	codec.Value(f, d, func(dst []byte, d *topic.Declaration) []byte { return d.AppendTo(dst) }, topic.ReadDeclaration)
}

// described is a topic, queue or stream of the source.
type described struct {
	name        source.Name
	id          [16]byte
	partitions  int32
	config      []kafkaconfig.Pair
	declaration *topic.Declaration
	// original is topic.Mirror.Original.
	original string
}

func describedFields(f *codec.Fields, d *described) {
	nameFields(f, &d.name)
	idFields(f, &d.id)
	codec.Int(f, &d.partitions)
	f.Require(d.partitions > 0 && d.partitions <= topic.MaxPartitionsPerTopic, "number of partitions")
	codec.Value(f, &d.config, kafkaconfig.AppendPairs, kafkaconfig.ReadPairs)
	declarationFields(f, &d.declaration)
	f.String(&d.original)
}

func logFields(f *codec.Fields, l *mirrors.Log) { l.Fields(f) }

func logsFields(f *codec.Fields, logs *[]mirrors.Log) {
	codec.List(f, logs, shard.AnyLength, logFields)
}

// summary describes the source's cluster.
type summary struct {
	logs     []mirrors.Log
	subjects int
}

func summaryFields(f *codec.Fields, s *summary) {
	logsFields(f, &s.logs)
	codec.Int(f, &s.subjects)
}

func partitionFields(f *codec.Fields, p *source.Partition) {
	idFields(f, &p.TopicID)
	codec.Int(f, &p.Number)
}

func endsFields(f *codec.Fields, e *source.Ends) {
	shard.ErrorField(f, &e.Err)
	codec.Int(f, &e.Start)
	codec.Int(f, &e.Stable)
	codec.Int(f, &e.High)
}

// want is a source.Want with the size of the whole fetch, which only the first one of a request names.
type want struct {
	source.Want
	maxBytes int
}

func wantFields(f *codec.Fields, w *want) {
	partitionFields(f, &w.Partition)
	codec.Int(f, &w.Offset)
	codec.Int(f, &w.LastEpoch)
	codec.Int(f, &w.maxBytes)
	f.Require(w.Offset >= 0, "offset")
}

// fetched is the result for one want.
type fetched struct {
	err error
	// consumed is set if clients move the log start, so that records below it are not missing.
	consumed bool
	mirrors.Records
}

func fetchedFields(f *codec.Fields, r *fetched) {
	shard.ErrorField(f, &r.err)
	f.Bool(&r.consumed)
	r.Fields(f)
}

// topicState is the state of one topic. declaration is nil if the source has no such topic.
type topicState struct {
	declaration *topic.Declaration
	partitions  [][]byte
}

func stateFields(f *codec.Fields, s *topicState) {
	exists := s.declaration != nil
	f.Bool(&exists)
	if exists {
		declarationFields(f, &s.declaration)
		codec.List(f, &s.partitions, topic.MaxPartitionsPerTopic, (*codec.Fields).Bytes)
	}
}

func groupFields(f *codec.Fields, g *source.Group) {
	f.String(&g.Name)
	codec.List(f, &g.Offsets, shard.AnyLength, func(f *codec.Fields, o *source.Offset) {
		f.String(&o.Topic)
		codec.Int(f, &o.Partition)
		codec.Int(f, &o.Offset)
		f.String(&o.Metadata)
	})
}

// itemSums describes the items that a mirror of the given cluster has copied.
type itemSums struct {
	cluster string
	sums    []items.Sum
}

func itemSumsFields(f *codec.Fields, s *itemSums) {
	f.String(&s.cluster)
	codec.List(f, &s.sums, shard.AnyLength, func(f *codec.Fields, s *items.Sum) { s.Fields(f) })
}

func changesFields(f *codec.Fields, c *items.Changes) { c.Fields(f) }
