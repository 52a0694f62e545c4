package kinesis

import (
	"fmt"
	"math"
	"math/big"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/record"
)

// FuzzSequence checks sequence numbers against their hexadecimal layout, using package big.
func FuzzSequence(f *testing.F) {
	f.Add(uint32(1_800_000_000), int64(1), uint32(1_800_000_007), uint16(17))
	f.Add(uint32(math.MaxUint32), int64(endIndex), uint32(0), uint16(0))
	f.Fuzz(func(t *testing.T, opened uint32, index int64, second uint32, shard uint16) {
		q := sequence{opened: int64(opened), index: record.Offset(index & endIndex), second: int64(second), shard: int32(shard)}
		want, _ := new(big.Int).SetString(fmt.Sprintf("2%09x%x%016x00%09x%08x2", opened, shard%16, int64(q.index), second, shard), 16)
		if back, ok := parseSequence([]byte(q.String())); q.String() != want.String() || !ok || back != q {
			t.Errorf("%v, want %v; read as %v", q, want, back)
		}
	})
}

func TestIterators(t *testing.T) {
	c := newClient(t, 1)
	c.put("a")
	b, late := c.put("b"), c.iterator(0, `"LATEST"`)
	c.put("c")
	for iterator, want := range map[string]string{
		late:                            "c",
		c.iterator(0, `"TRIM_HORIZON"`): "a b c",
		c.iterator(0, `"AT_SEQUENCE_NUMBER","StartingSequenceNumber":"`+b+`"`):    "b c",
		c.iterator(0, `"AFTER_SEQUENCE_NUMBER","StartingSequenceNumber":"`+b+`"`): "c",
		c.iterator(0, `"AT_TIMESTAMP","Timestamp":1.5`):                           "a b c",
	} {
		if got := c.want("GetRecords", iterator, `"MillisBehindLatest":0`).get("PartitionKey"); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
	first := c.want("GetRecords", c.iterator(0, `"TRIM_HORIZON"`)+`,"Limit":2`, b)
	rest := c.ask("GetRecords", `"ShardIterator":"\"`+first.get("NextShardIterator")+`\""`)
	if first.has(`"MillisBehindLatest":0`) || rest.get("PartitionKey") != "c" {
		t.Errorf("%s, then %s", first, rest)
	}
	c.skip(tokenLife + time.Second)
	c.want("GetRecords", late, "ExpiredIteratorException")
	now := c.iterator(0, fmt.Sprintf(`"AT_TIMESTAMP","Timestamp":%d`, c.Now().Unix()))
	c.want("GetRecords", now, `"Records":[]`)
	newClient(t, 1).want("GetRecords", now, "Invalid ShardIterator")
	c.want("DeleteStream", "", "{}")
	c.want("CreateStream", "", "{}")
	c.want("GetRecords", now, "ResourceNotFoundException")
}

func TestShardFilters(t *testing.T) {
	c := newClient(t, 2)
	c.want("SplitShard", `"ShardToSplit":"shardId-000000000000","NewStartingHashKey":"100"`, "{}")
	c.want("MergeShards", `"ShardToMerge":"shardId-000000000003","AdjacentShardToMerge":"shardId-000000000001"`, "{}")
	check := func(filter, want string) {
		t.Helper()
		got := ""
		for members := `"ShardFilter":{"Type":` + filter + `}`; members != `"NextToken":""`; {
			a := c.want("ListShards", members+`,"MaxResults":1`, `"Shards"`)
			got, members = got+strings.TrimPrefix(a.get("ShardId"), "shardId-00000000000"), `"NextToken":"`+a.get("NextToken")+`"`
		}
		if got != want {
			t.Errorf("%s: shards %s, want %s", filter, got, want)
		}
	}
	check(`"FROM_TRIM_HORIZON"`, "01234")
	check(`"AT_TRIM_HORIZON"`, "01")
	check(`"AT_LATEST"`, "24")
	check(`"AFTER_SHARD_ID","ShardId":"shardId-000000000002"`, "34")
	check(`"AT_TIMESTAMP","Timestamp":1`, "01")
	check(`"AT_TIMESTAMP","Timestamp":1e11`, "24")
	check(`"FROM_TIMESTAMP","Timestamp":1`, "01234")
	c.want("GetRecords", c.iterator(3, `"LATEST"`), `"ParentShards":["shardId-000000000003","shardId-000000000001"]`)
	c.skip(25 * time.Hour)
	check(`"FROM_TRIM_HORIZON"`, "24")
	check(`"AT_TRIM_HORIZON"`, "24")

	// A reshard drops expired shards. Increasing the retention afterwards must still leave a
	// shard for every hash key.
	c.want("SplitShard", `"ShardToSplit":"shardId-000000000002","NewStartingHashKey":"50"`, "{}")
	c.want("IncreaseStreamRetentionPeriod", `"RetentionPeriodHours":48`, "{}")
	check(`"AT_TRIM_HORIZON"`, "24")
}

// TestDialogue runs through settings and errors. Each step depends on the previous ones.
func TestDialogue(t *testing.T) {
	c := newClient(t, 3)
	stream := `"ResourceARN":"` + streamARN + `"`
	reader := `"ResourceARN":"` + c.ask("RegisterStreamConsumer", `"ConsumerName":"r","Tags":{"of":"reader"}`).get("ConsumerARN") + `"`
	for _, step := range [][3]string{
		{"CreateStream", "", "ResourceInUseException"},
		{"CreateStream", `"StreamName":"a b","ShardCount":0`, "2 validation errors"},
		{"CreateStream", `"StreamName":"t","ShardCount":2001`, "LimitExceededException"},
		{"CreateStream", `"StreamName":"t"`, "{}"},
		{"DescribeLimits", "", `"OpenShardCount":3,"OnDemandStreamCount":1`},
		{"ListStreams", `"Limit":1`, `"HasMoreStreams":true`},
		{"ListStreams", `"ExclusiveStartStreamName":"s"`, `"StreamNames":["t"]`},
		{"ListChannels", "", subset},
		{"DescribeStream", `"StreamARN":"arn:aws:kinesis:x:111111111111:stream/s"`, "under account 111111111111 not found"},
		{"PutRecord", `"Data":""`, "'partitionKey'"},
		{"PutRecord", `"Data":"","PartitionKey":"k","DryRun":true,"ExplicitHashKey":"0"`, "DryRunOperationException"},
		{"PutRecord", `"Data":"","PartitionKey":"k","ExplicitHashKey":"340282366920938463463374607431768211456"`, "InvalidArgumentException"},
		{"PutRecord", `"Data":"","PartitionKey":"k","ExplicitHashKey":"340282366920938463463374607431768211455"`, "shardId-000000000002"},
		{"PutRecords", records(501, 0), "less than or equal to 500"},
		{"PutRecords", records(1, 1<<20), "records.1.member.data"},
		{"GetRecords", c.iterator(0, `"TRIM_HORIZON"`), `"Records":[]`},
		{"UpdateMaxRecordSize", `"MaxRecordSizeInKiB":1025`, "{}"},
		{"PutRecords", records(1, 1<<20), `"FailedRecordCount":0`},
		{"GetShardIterator", `"ShardId":"shardId-000000000003","ShardIteratorType":"LATEST"`, "ResourceNotFoundException"},
		{"MergeShards", `"ShardToMerge":"shardId-000000000000","AdjacentShardToMerge":"shardId-000000000002"`, "not an adjacent pair"},
		{"IncreaseStreamRetentionPeriod", `"RetentionPeriodHours":48`, "{}"},
		{"DecreaseStreamRetentionPeriod", `"RetentionPeriodHours":49`, "existing retention period (48 hours)"},
		{"StartStreamEncryption", `"EncryptionType":"KMS","KeyId":"k"`, "{}"},
		{"EnableEnhancedMonitoring", `"ShardLevelMetrics":["IncomingBytes"]`, `"CurrentShardLevelMetrics":[]`},
		{"DescribeStream", "", `["IncomingBytes"]}],"EncryptionType":"KMS","KeyId":"k"`},
		{"StopStreamEncryption", `"EncryptionType":"KMS","KeyId":"k"`, "{}"},
		{"DisableEnhancedMonitoring", `"ShardLevelMetrics":["ALL"]`, `"DesiredShardLevelMetrics":[]`},
		{"UpdateStreamRecordDistributionStrategy", `"RecordDistributionStrategy":"AUTO"`, "only for streams in ON_DEMAND"},
		{"UpdateStreamMode", `"StreamModeDetails":{"StreamMode":"ON_DEMAND"}`, "{}"},
		{"UpdateStreamRecordDistributionStrategy", `"RecordDistributionStrategy":"AUTO"`, "{}"},
		{"PutRecord", `"Data":""`, `"shardId-000000000001"}`},
		{"PutRecord", `"Data":""`, `"shardId-000000000002"}`},
		{"UpdateShardCount", `"TargetShardCount":4,"ScalingType":"UNIFORM_SCALING"`, "On-Demand"},
		{"UpdateStreamWarmThroughput", `"WarmThroughputMiBps":7`, `"TargetMiBps":7`},
		{"DescribeStreamSummary", "", `"ConsumerCount":1,"MaxRecordSizeInKiB":1025,"RecordDistributionStrategy":"AUTO","WarmThroughput":{"CurrentMiBps":7`},
		{"TagResource", stream + `,"Tags":{"a":"1","b":""}`, "{}"},
		{"RemoveTagsFromStream", `"TagKeys":["a","of"]`, "{}"},
		{"ListTagsForStream", "", `[{"Key":"b","Value":""}]`},
		{"ListTagsForResource", reader, `[{"Key":"of","Value":"reader"}]`},
		{"PutResourcePolicy", reader + `,"Policy":"{"`, "InvalidArgumentException"},
		{"PutResourcePolicy", reader + `,"Policy":"{ }"`, "{}"},
		{"GetResourcePolicy", reader, `"{ }"`},
		{"DeleteResourcePolicy", stream, "ResourceNotFoundException"},
		{"UpdateAccountSettings", `"MinimumThroughputBillingCommitment":{"Status":"ENABLED"}`, "StartedAt"},
		{"DescribeAccountSettings", "", `"ENABLED"`},
		{"RegisterStreamConsumer", `"ConsumerName":"r"`, "ResourceInUseException"},
		{"DeleteStream", "", "ResourceInUseException"},
		{"DeregisterStreamConsumer", `"ConsumerName":"r"`, "{}"},
		{"ListStreamConsumers", "", `"Consumers":[]`},
		{"ListTagsForResource", reader, "ResourceNotFoundException"},
		{"DeleteStream", "", "{}"},
	} {
		c.want(step[0], step[1], step[2])
	}
}

func TestAmazonsLimits(t *testing.T) {
	c := newClient(t, 1)
	for range 3 {
		c.want("PutRecords", records(400, 1), `"FailedRecordCount":0`)
	}
	c.want("AddTagsToStream", `"Tags":{"polylog.limits":"on"}`, "{}")
	for _, failed := range []string{"0", "0", "200", "400"} {
		c.want("PutRecords", records(400, 1), `"FailedRecordCount":`+failed)
	}
	iterator := c.iterator(0, `"LATEST"`)
	for range getCallsRate {
		c.want("GetRecords", iterator, `"Records"`)
	}
	c.want("GetRecords", iterator, `{"__type":"ProvisionedThroughputExceededException"`)
	c.want("UpdateShardCount", `"TargetShardCount":3,"ScalingType":"UNIFORM_SCALING"`, "LimitExceededException")
	c.skip(time.Second)
	c.want("PutRecords", records(3, 600<<10), `"FailedRecordCount":1`)
	c.want("GetRecords", iterator, `"Records"`)
}

// A request is split if the Kafka topic's batch limit is smaller.
func TestSmallBatches(t *testing.T) {
	c := newClient(t, 1)
	change := metadata.AlterTopic{Name: "s", Changes: []metadata.ConfigChange{{Name: "max.message.bytes", Value: "1000"}}}
	if err := awaitTopic(func(done func([]metadata.TopicResult)) {
		c.broker.Metadata.AlterTopics(nil, []metadata.AlterTopic{change}, false, done)
	}); err != nil {
		t.Fatal(err)
	}
	c.want("PutRecords", records(1, 1000), "ValidationException")
	put := c.want("PutRecords", records(9, 400), `"FailedRecordCount":0`)
	if got := c.ask("GetRecords", c.iterator(0, `"TRIM_HORIZON"`)); got.get("SequenceNumber") != put.get("SequenceNumber") {
		t.Errorf("put %s, read %s", put, got.get("SequenceNumber"))
	}
}

// TestPermissions sends every operation the same request, which has the members that any of
// them requires.
func TestPermissions(t *testing.T) {
	c := newClient(t, 1)
	members := c.iterator(0, `"LATEST"`) + "," + records(1, 1) +
		`,"ResourceARN":"` + streamARN + `","Data":"","Tags":{"a":"b"},"TagKeys":["a"],
		"RetentionPeriodHours":24,"ConsumerName":"r","ShardLevelMetrics":["ALL"],"ShardId":"0","ShardIteratorType":"LATEST",
		"ShardToMerge":"0","AdjacentShardToMerge":"1","ShardToSplit":"0","NewStartingHashKey":"5","EncryptionType":"KMS","KeyId":"k",
		"StartingPosition":{"Type":"LATEST"},"MinimumThroughputBillingCommitment":{"Status":"ENABLED"},"MaxRecordSizeInKiB":1024,
		"TargetShardCount":1,"ScalingType":"UNIFORM_SCALING","StreamModeDetails":{"StreamMode":"ON_DEMAND"},
		"RecordDistributionStrategy":"AUTO","WarmThroughputMiBps":1`
	c.denied.Store(true)
	for _, op := range New(Options{}).Operations {
		c.want(op.Name, members, "AccessDeniedException") // list operations fail too, because the caller has no access key
	}
}

// TestShapes compares testdata/shapes.txt with the code. The test module compares that file
// with an SDK.
func TestShapes(t *testing.T) {
	const path = "testdata/shapes.txt"
	service := New(Options{})
	if *rewrite {
		if err := os.WriteFile(path, []byte(service.Shapes()), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if old, err := os.ReadFile(path); err != nil || string(old) != service.Shapes() {
		t.Errorf("%s is not up to date (%v): run go test ./internal/protocol/kinesis -rewrite", path, err)
	}
}
