package tiers

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/test/harness"
)

// The words with which the server names the causes.
const (
	noBucket    = "the bucket does not exist"
	unavailable = "the bucket is unavailable"
	denied      = "access to the bucket is denied"
)

// wantStorageError fetches offset 0 until the load from the bucket has failed. The client must get
// neither records nor an error that would make it reset its position.
func (n *node) wantStorageError(name string) {
	n.t.Helper()
	metadata := kmsg.NewPtrMetadataRequest()
	metadata.Topics = []kmsg.MetadataRequestTopic{{Topic: &name}}
	known, err := metadata.RequestWith(bounded(n.t), n.kafka)
	check(n.t, err)
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.PartitionMaxBytes = 1 << 20
	fetch := kmsg.NewPtrFetchRequest()
	fetch.MaxWaitMillis, fetch.MinBytes = 100, 1
	fetch.Topics = []kmsg.FetchRequestTopic{{
		Topic:      name,
		TopicID:    known.Topics[0].TopicID,
		Partitions: []kmsg.FetchRequestTopicPartition{partition},
	}}
	harness.Eventually(n.t, func() error {
		response, err := fetch.RequestWith(n.t.Context(), n.kafka.SeedBrokers()[0])
		check(n.t, err)
		got := response.Topics[0].Partitions[0]
		err = kerr.ErrorForCode(got.ErrorCode)
		if len(got.RecordBatches) > 0 || err != nil && !errors.Is(err, kerr.KafkaStorageError) {
			n.t.Fatalf("a fetch of %s returns %d bytes and the error %v", name, len(got.RecordBatches), err)
		}
		return equal("the error code of the fetch", got.ErrorCode, kerr.KafkaStorageError.Code)
	})
	check(n.t, equal("the log start offset", n.offset(name, startOffset), 0))
}

// wantSQSError waits until a short and a long poll fail as given. No poll may succeed.
func (n *node) wantSQSError(name, status, code string) {
	n.t.Helper()
	c, ctx := n.sqs(), bounded(n.t)
	queue, err := c.GetQueueUrl(ctx, &sqs.GetQueueUrlInput{QueueName: &name})
	check(n.t, err)
	for _, wait := range []int32{0, 1} {
		harness.Eventually(n.t, func() error { // an earlier failure is remembered for a moment
			out, err := c.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: queue.QueueUrl, WaitTimeSeconds: wait})
			if err == nil {
				n.t.Fatalf("a poll of %d s succeeds with %d messages", wait, len(out.Messages))
			}
			return errors.Join(contains(err.Error(), "StatusCode: "+status), contains(err.Error(), code))
		})
	}
}

func TestOutage(t *testing.T) {
	t.Parallel()
	bucket := newFolder(t)
	n, names := start(t, "--tier-url", bucket.url()), []string{"kafka", "amqp", "redis", "kinesis", "sqs-queue"}
	n.declare(names...)
	end := n.fill(1, names...)
	bucket.fail()

	// Readers of tiered records wait, or get an error that they can retry.
	waiting := make(chan error, 2)
	go func() { waiting <- readKafka(n, "kafka", 0, end) }()
	go func() { waiting <- readAMQP(n, "amqp", 0, end) }()
	n.wantStorageError("kafka")
	check(t, contains(fmt.Sprint(readRedis(n, "redis", 0, end)), "TRYAGAIN"))
	check(t, contains(fmt.Sprint(readKinesis(n, "kinesis", 0, end)), "StatusCode: 503"))

	// The tail is served, also while its uploads fail.
	check(t, readKafka(n, "kafka", end-tailRecords, end))
	check(t, readAMQP(n, "amqp", end-tailRecords, end))
	n.declare("new")
	n.setUploads(false, "new")
	n.write("new", objectRecords)
	n.setUploads(true, "new")
	harness.Eventually(t, func() error { return contains(show[apitypes.Tier](n, "tier status").Error, unavailable) })
	n.awaitOutput("check tier", unavailable)
	check(t, readKinesis(n, "new", 0, objectRecords))
	check(t, readRedis(n, "new", 0, objectRecords))
	check(t, equal("the last tiered offset", n.offset("new", lastTiered), -1))

	bucket.repair()
	check(t, errors.Join(<-waiting, <-waiting))
	for _, name := range names[2:] {
		harness.Eventually(t, func() error { return readers[name](n, name, 0, end) }) // a failed load is remembered for a moment
	}
	n.awaitEviction("new")
	check(t, readKafka(n, "new", 0, objectRecords))
}

// TestMissingBucket: a server starts and serves without its bucket, at first and after a restart.
func TestMissingBucket(t *testing.T) {
	t.Parallel()
	bucket := newFolder(t)
	bucket.remove()
	check(t, contains(harness.Refuses(t, "--restore-from", bucket.url(), "--restore-mode", "copy"), noBucket))
	n := start(t, "--tier-url", bucket.url())
	n.awaitLog(noBucket)
	n.awaitOutput("tier status", noBucket)
	n.declare("events")

	n.Stop() // a restart saves the wait for the next attempt
	bucket.repair()
	n.Restart()
	end := n.fill(1, "events")

	n.Stop()
	bucket.remove()
	n.Restart()
	n.awaitOutput("check tier", noBucket)
	n.write("events", tailRecords)
	check(t, readKafka(n, "events", end, end+tailRecords))
	bucket.repair()
	check(t, readKafka(n, "events", 0, end+tailRecords))
}

// TestDamagedObject: no record of a damaged or lost object is delivered or skipped, the server names
// the object, and reads succeed once the object is put back.
func TestDamagedObject(t *testing.T) {
	t.Parallel()
	bucket := newFolder(t)
	n := start(t, "--tier-url", bucket.url())
	n.declare("events")
	end := n.fill(1, "events")
	path := bucket.find("*/data/*/*")[0]
	object, err := os.ReadFile(path)
	check(t, err)
	damaged := slices.Clone(object)
	damaged[recordBytes/2] ^= 1

	for _, harm := range []func() error{
		func() error { return os.Remove(path) },
		func() error { return os.WriteFile(path, damaged, 0o644) },
	} {
		check(t, harm())
		_, err := n.try("tier verify --read")
		check(t, contains(fmt.Sprint(err), filepath.Base(path)))
		n.wantStorageError("events")
		if readRedis(n, "events", 0, end) == nil || readKinesis(n, "events", 0, end) == nil {
			t.Fatal("the records of the object were delivered")
		}
		check(t, readKafka(n, "events", end-tailRecords, end))
	}
	n.awaitLog(filepath.Base(path))

	check(t, os.WriteFile(path, object, 0o644))
	check(t, readKafka(n, "events", 0, end))
	if r := show[apitypes.TierReport](n, "tier verify --read"); !r.OK {
		t.Errorf("tier verify: %+v", r)
	}
}

// TestUnreadableSQSMessages: a poll fails, instead of skipping messages or reporting an empty queue.
func TestUnreadableSQSMessages(t *testing.T) {
	t.Parallel()
	bucket := newFolder(t)
	n := start(t, "--tier-url", bucket.url())
	n.declare("sqs-queue")
	end := n.fill(1, "sqs-queue")
	bucket.fail()
	n.Stop() // the queue has its first messages in memory, and would deliver them
	n.Restart()
	n.wantSQSError("sqs-queue", "503", "ServiceUnavailable")

	data := bucket.find("*/data")[0]
	check(t, os.Rename(data, data+"-moved"))
	bucket.repair()
	n.wantSQSError("sqs-queue", "500", "InternalFailure")

	check(t, os.Rename(data+"-moved", data))
	harness.Eventually(t, func() error { return readSQS(n, "sqs-queue", 0, end) })
}

// TestDamagedBackup: a restore refuses a damaged object, and a full cut replaces that object.
func TestDamagedBackup(t *testing.T) {
	t.Parallel()
	bucket := newFolder(t)
	n := start(t, "--tier-url", bucket.url())
	n.declare("events")
	n.write("events", tailRecords)
	n.retry("backup now")
	for _, path := range bucket.find("*/base/0/*") {
		check(t, os.Truncate(path, 10))
	}
	restore := []string{"--restore-from", bucket.url(), "--restore-mode", "copy"}
	check(t, contains(harness.Refuses(t, restore...), "/base/0/"))
	_, err := n.try("backup verify") // only now, because it starts a repair
	check(t, contains(fmt.Sprint(err), "/base/0/"))

	n.cli("backup now --full")
	n.cli("backup verify")
	check(t, readKafka(start(t, restore...), "events", 0, tailRecords))
}
