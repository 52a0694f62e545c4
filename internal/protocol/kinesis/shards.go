package kinesis

import (
	"sort"

	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

type shardDescription struct {
	ID        string        `aws:"ShardId"`
	Parent    string        `aws:"ParentShardId"`
	Adjacent  string        `aws:"AdjacentParentShardId"`
	Keys      hashKeyRange  `aws:"HashKeyRange"`
	Sequences sequenceRange `aws:"SequenceNumberRange"`
}

type hashKeyRange struct {
	First string `aws:"StartingHashKey"`
	Last  string `aws:"EndingHashKey"`
}

type sequenceRange struct {
	First string `aws:"StartingSequenceNumber"`
	Last  string `aws:"EndingSequenceNumber"`
}

func keysOf(s *topic.KinesisShard) hashKeyRange {
	return hashKeyRange{formatHashKey(s.First), formatHashKey(s.Last)}
}

func describeShard(s *topic.KinesisShard) shardDescription {
	d := shardDescription{ID: shardID(s.Number), Keys: keysOf(s)}
	d.Sequences.First = sequenceAt(s, 0, record.LogTime(s.Second*1000)).String()
	if s.Closed != 0 {
		d.Sequences.Last = sequenceAt(s, endIndex, s.Closed).String()
	}
	if len(s.Parents) > 0 {
		d.Parent = shardID(s.Parents[0])
	}
	if len(s.Parents) > 1 {
		d.Adjacent = shardID(s.Parents[1])
	}
	return d
}

type childShard struct {
	ID      string       `aws:"ShardId"`
	Parents []string     `aws:"ParentShards"`
	Keys    hashKeyRange `aws:"HashKeyRange"`
}

func (s *stream) childrenOf(parent *topic.KinesisShard) (children []childShard) {
	for _, child := range s.Lineage().Children(parent.Number) {
		c := childShard{ID: shardID(child.Number), Keys: keysOf(child)}
		for _, p := range child.Parents {
			c.Parents = append(c.Parents, shardID(p))
		}
		children = append(children, c)
	}
	return children
}

// horizon returns the time before which records have expired. Shards that were closed before
// that time have expired too.
func (r *request) horizon() record.LogTime {
	ms, ok := r.stream.retention()
	if !ok {
		return 0
	}
	return record.LogTime(max(r.now()-ms, 0))
}

// The types of a ShardFilter.
const (
	afterShardID    = "AFTER_SHARD_ID"
	atTrimHorizon   = "AT_TRIM_HORIZON"
	fromTrimHorizon = "FROM_TRIM_HORIZON"
	atLatest        = "AT_LATEST"
	atTimestamp     = "AT_TIMESTAMP" // also an iterator type
	fromTimestamp   = "FROM_TIMESTAMP"
)

// passes reports whether a shard matches a ShardFilter with the given type and timestamp.
func passes(l *topic.Lineage, s *topic.KinesisShard, filter string, at record.LogTime) bool {
	switch {
	case s.Closed != 0 && (s.Closed < at || filter == atLatest):
		return false
	case filter == atTrimHorizon || filter == atTimestamp: // the shards that were open at that time, or the oldest known shards
		return s.Opened < at || len(s.Parents) == 0 || l.KinesisShard(s.Parents[0]) == nil
	}
	return true
}

// shardPage describes up to limit shards, starting at the token's position and applying its
// filter. The second result is the first shard that did not fit, or nil.
func (r *request) shardPage(from token, limit int) (page []shardDescription, next *topic.KinesisShard) {
	at := max(record.LogTime(from.at), r.horizon())
	l := r.stream.Lineage()
	for i := range l.KinesisShards {
		s := &l.KinesisShards[i]
		if s.Number < from.shard || !passes(l, s, from.word, at) {
			continue
		}
		if len(page) == limit {
			return page, s
		}
		page = append(page, describeShard(s))
	}
	return page, nil
}

// firstAfter returns the lowest shard number whose shard id sorts after the given string.
func (r *request) firstAfter(id aws.Text) int32 {
	return int32(sort.Search(int(r.stream.Lineage().Next()), func(n int) bool { return shardID(int32(n)) > string(id) }))
}

type listShardsInput struct {
	pageRef
	After  aws.Text     `aws:"ExclusiveStartShardId"`
	Filter *shardFilter `aws:"ShardFilter"`
}

type shardFilter struct {
	Type      aws.Text       `aws:"Type"`
	ShardID   aws.Text       `aws:"ShardId"`
	Timestamp *aws.Timestamp `aws:"Timestamp"`
}

type listShardsOutput struct {
	Shards    []shardDescription `aws:"Shards,,always"`
	NextToken string             `aws:"NextToken"`
}

func (in *listShardsInput) check(v *violations) {
	v.name("exclusiveStartShardId", in.After)
	in.pageRef.check(v)
	if f := in.Filter; f != nil {
		v.oneOf("shardFilter.type", f.Type, afterShardID, atTrimHorizon, fromTrimHorizon, atLatest, atTimestamp, fromTimestamp)
		v.name("shardFilter.shardId", f.ShardID)
	}
}

func (in *listShardsInput) locate(r *request) error { return in.locatePage(r, shardsToken) }

// pageStart returns where the page of a request begins, with its filter.
func (r *request) pageStart(in *listShardsInput) (token, error) {
	if in.NextToken != nil {
		return r.token, nil
	}
	t, f := token{shard: r.firstAfter(in.After)}, in.Filter
	if f == nil {
		return t, nil
	}
	t.word = string(f.Type)
	switch t.word {
	case afterShardID:
		if f.ShardID == nil {
			return t, errArgument.Say("A ShardFilter of type %s needs a ShardId.", t.word)
		}
		t.shard = r.firstAfter(f.ShardID)
	case atTimestamp, fromTimestamp:
		if f.Timestamp == nil {
			return t, errArgument.Say("A ShardFilter of type %s needs a Timestamp.", t.word)
		}
		t.at = int64(*f.Timestamp)
	}
	return t, nil
}

func (r *request) listShards(in *listShardsInput) (*listShardsOutput, error) {
	from, err := r.pageStart(in)
	if err != nil {
		return nil, err
	}
	page, next := r.shardPage(from, limitOf(in.Max, shardsPerPage))
	out := &listShardsOutput{Shards: page}
	if next != nil {
		from.shard = next.Number
		out.NextToken = r.issue(shardsToken, from)
	}
	return out, nil
}
