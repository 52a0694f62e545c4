package opstest

import (
	"encoding/binary"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/server/config"
)

func batchOf(n *node, codec record.Codec, values ...string) []byte {
	var b record.Builder
	b.Reset(record.Template(codec))
	for _, v := range values {
		b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(v)})
	}
	batch, err := b.AppendTo(nil)
	n.must(err)
	return batch
}

// malformedBatch has a valid checksum, and two records of which the second cannot be parsed.
func malformedBatch(n *node, codec record.Codec) []byte {
	bad := batchOf(n, codec, "first half", "second half")
	bad[len(bad)-1] ^= 0x55 // the last record's number of headers, or gzip's length
	sealed, _ := record.Sealed(bad)
	binary.BigEndian.PutUint32(bad[len(bad)-len(sealed)-4:], record.Checksum(sealed))
	return bad
}

// produceBatch sends a batch to a topic's partition 0, at whichever node leads it.
func (n *node) produceBatch(topic string, batch []byte) {
	n.t.Helper()
	askCoordinator(n, 9, &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 60_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}},
	}}, func(r *kmsg.ProduceResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
}

// A batch with a valid checksum and malformed records stops its readers exactly there, is not taken for
// damage, and can be deleted.
func TestMalformedBatch(t *testing.T) { //nolint:tparallel // the steps share one node
	t.Parallel()
	onBoth(t, func(*config.Config) {}, func(n *node) {
		for _, codec := range []record.Codec{record.None, record.Gzip} {
			readMalformedBatch(n, codec)
		}
	})
}

func readMalformedBatch(n *node, codec record.Codec) {
	name := "malformed-" + codec.String()
	n.cli("topic", "create", name, "-p", "1")
	for _, batch := range [][]byte{batchOf(n, codec, "before"), malformedBatch(n, codec), batchOf(n, codec, "after")} {
		n.produceBatch(name, batch)
	}
	const cause = "malformed batch at offsets 1 to 2"
	remedy := "topic trim " + name + " -p 0 --before 3"
	receive := `{"QueueUrl":"` + name + `","VisibilityTimeout":3600,"WaitTimeSeconds":20}`
	n.contains(n.aws("AmazonSQS.ReceiveMessage", receive), `"before"`)
	for range 2 { // a repeated read must not skip the batch
		_, refusal := n.request("aws", http.MethodPost, "/", `{"QueueUrl":"`+name+`"}`,
			"X-Amz-Target", "AmazonSQS.ReceiveMessage", "Content-Type", "application/x-amz-json-1.0")
		n.contains(refusal, cause, remedy)
	}
	n.reports("queues", apitypes.HarmStopped, name, cause, remedy)
	n.contains(n.queue(name).Stalled, cause)
	n.cli("check", "tier")
	n.cli("check", "disk")
	n.contains(n.tryRedis("XRANGE", name, "-", "+"), cause, remedy)

	iterator := decoded[struct{ ShardIterator string }](n, n.aws("Kinesis_20131202.GetShardIterator",
		`{"StreamName":"`+name+`","ShardId":"shardId-000000000000","ShardIteratorType":"TRIM_HORIZON"}`)).ShardIterator
	page := decoded[struct {
		Records           []struct{ Data []byte }
		NextShardIterator string
	}](n, n.aws("Kinesis_20131202.GetRecords", `{"ShardIterator":"`+iterator+`"}`))
	if len(page.Records) == 0 || string(page.Records[0].Data) != "before" {
		n.t.Errorf("Kinesis reads %q", page.Records)
	}
	_, refusal := n.request("aws", http.MethodPost, "/", `{"ShardIterator":"`+page.NextShardIterator+`"}`,
		"X-Amz-Target", "Kinesis_20131202.GetRecords", "Content-Type", "application/x-amz-json-1.1")
	n.contains(refusal, "InternalFailure", cause)

	n.cli(strings.Fields(remedy)...)
	n.contains(n.aws("AmazonSQS.ReceiveMessage", receive), `"after"`)
	n.reports("queues", "", "none is")
}
