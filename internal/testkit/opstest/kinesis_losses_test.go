package opstest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// kinesisStream is a stream that starts with one shard.
type kinesisStream struct {
	*node
	name string
}

// kinesisPage is a response of GetRecords.
type kinesisPage struct {
	Records           []struct{ SequenceNumber string }
	NextShardIterator string
	ChildShards       []struct{ ShardID string }
}

const (
	firstKinesisShard = "shardId-000000000000"
	fromOldest        = `"TRIM_HORIZON"`
)

func (n *node) newKinesisStream(name string) kinesisStream {
	n.cli("stream", "create", name, "--type", "kinesis", "--shards", "1")
	return kinesisStream{n, name}
}

func (s kinesisStream) call(operation, members string) string {
	return s.aws("Kinesis_20131202."+operation, fmt.Sprintf(`{"StreamName":%q,%s}`, s.name, members))
}

// put writes count records at each end of the key range.
func (s kinesisStream) put(count int) {
	for range count {
		for _, key := range texts("0", "340282366920938463463374607431768211455") {
			s.call("PutRecord", `"Data":"","PartitionKey":"k","ExplicitHashKey":"`+key+`"`)
		}
	}
}

func (s kinesisStream) reshard(shards int) {
	s.cli("stream", "alter", s.name, "--shards", fmt.Sprint(shards))
}

func (s kinesisStream) trim(keep int) { s.cli("stream", "trim", s.name, "--keep", fmt.Sprint(keep)) }

func (s kinesisStream) open(shard, position string) string {
	response := s.call("GetShardIterator", `"ShardId":"`+shard+`","ShardIteratorType":`+position)
	return decoded[struct{ ShardIterator string }](s.node, response).ShardIterator
}

func (s kinesisStream) read(iterator string) kinesisPage {
	return decoded[kinesisPage](s.node, s.call("GetRecords", fmt.Sprintf(`"ShardIterator":%q`, iterator)))
}

// readChildren reads the descendants of a shard that has ended with the page, each from its oldest record.
func (s kinesisStream) readChildren(last kinesisPage) {
	for _, child := range last.ChildShards {
		s.readChildren(s.read(s.open(child.ShardID, fromOldest)))
	}
}

func (s kinesisStream) wantMissed(want int) {
	s.t.Helper()
	text := fmt.Sprintf(`a Kinesis reader of %q in vhost "/" has missed at least %d `, s.name, want)
	s.eventually(text, func() bool { return strings.Contains(s.health("losses&name="+s.name).Message, text) })
}

func (p kinesisPage) after() string {
	return `"AFTER_SEQUENCE_NUMBER","StartingSequenceNumber":"` + p.Records[len(p.Records)-1].SequenceNumber + `"`
}

func TestKinesisReadersThatWerePassed(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(kinesisStream){
		"in parent and children": passParentAndChildren, "between parent and children": passBetweenShards,
		"in a reused partition": passInReusedPartition, "at offset 0": passAtFirstOffset, "never": passNoReader,
		"while another reader is ahead": passSecondReader,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onBoth(t, func(*config.Config) {}, func(n *node) { test(n.newKinesisStream("clicks")) })
		})
	}
}

// Three shards need one between the parent and its open descendants that never has records.
func passParentAndChildren(s kinesisStream) {
	s.put(1)
	checkpoint := s.read(s.open(firstKinesisShard, fromOldest)).after()
	s.put(2)
	s.reshard(3)
	s.put(3)
	s.trim(1)
	for range 2 {
		s.readChildren(s.read(s.open(firstKinesisShard, checkpoint)))
		s.wantMissed(4 + 2 + 2)
	}
}

func passBetweenShards(s kinesisStream) {
	s.put(1)
	s.reshard(2)
	s.put(3)
	last := s.read(s.open(firstKinesisShard, fromOldest))
	s.trim(1)
	s.readChildren(last)
	s.wantMissed(2 + 2)
}

func passSecondReader(s kinesisStream) {
	s.put(1)
	s.reshard(2)
	s.put(3)
	slow := s.read(s.open(firstKinesisShard, fromOldest))
	s.readChildren(s.read(s.open(firstKinesisShard, fromOldest)))
	s.trim(1)
	s.readChildren(slow)
	s.wantMissed(2 + 2)
}

// The second split gives a child the partition that the merge has left, and with it offsets that were read.
func passInReusedPartition(s kinesisStream) {
	s.reshard(2)
	s.put(2)
	s.reshard(1)
	s.put(1)
	const merged = "shardId-000000000003"
	checkpoint := s.read(s.open(merged, fromOldest)).after()
	s.reshard(2)
	s.put(3)
	s.trim(1)
	s.readChildren(s.read(s.open(merged, checkpoint)))
	s.wantMissed(2 + 2)
}

func passAtFirstOffset(s kinesisStream) {
	waiting := s.read(s.open(firstKinesisShard, fromOldest)).NextShardIterator
	s.put(2)
	s.trim(1)
	s.read(waiting)
	s.wantMissed(3)
}

// One reader has read everything before the trim, and repeats its checkpoints. Another comes later.
func passNoReader(s kinesisStream) {
	s.put(1)
	s.reshard(2)
	s.put(2)
	parent := s.read(s.open(firstKinesisShard, fromOldest))
	checkpoints := map[string]string{}
	for _, child := range parent.ChildShards {
		checkpoints[child.ShardID] = s.read(s.open(child.ShardID, fromOldest)).after()
	}
	s.trim(0)
	s.read(s.open(firstKinesisShard, parent.after()))
	for shard, checkpoint := range checkpoints {
		s.read(s.open(shard, checkpoint))
	}
	s.readChildren(s.read(s.open(firstKinesisShard, fromOldest)))
	s.readChildren(s.read(s.open(firstKinesisShard, `"LATEST"`)))
	s.cli("check", "losses")
}

func TestKinesisLossesAreKnownToAllNodes(t *testing.T) {
	t.Parallel()
	first := single(t)
	second := followerOf(first)
	s := first.newKinesisStream("clicks")
	s.put(1)
	s.reshard(2)
	s.put(3)
	last := s.read(s.open(firstKinesisShard, fromOldest))
	s.trim(1)
	kinesisStream{second, s.name}.readChildren(last)
	s.wantMissed(4)
	first.reports("losses", apitypes.HarmLoss, "has missed at least 4 ")
}

func TestKinesisLossesOutlastARestart(t *testing.T) {
	t.Parallel()
	fs := vfs.NewMem()
	s := startOn(t, fs, 0, &sharedLog{}).newKinesisStream("clicks")
	passAtFirstOffset(s)
	s.Stop()
	kinesisStream{startOn(t, fs, 0, &sharedLog{}), s.name}.wantMissed(3)
}
