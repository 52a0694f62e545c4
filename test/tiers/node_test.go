// Package tiers tests object storage with the real binary and real clients: reading tiered records,
// failures of the bucket, new replicas, and restoring a destroyed cluster. The bucket is a folder,
// in seaweed_linux_test.go an S3 server, and in clouds_linux_test.go an emulator of Azure or Google.
package tiers

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/test/harness"
)

// patience bounds every wait; exceeding it fails the test.
const patience = 2 * time.Minute

const (
	// recordBytes is the size of a value. The server uploads 1 MiB without delay, so objectRecords
	// records make the smallest object that needs no waiting.
	recordBytes   = 4 << 10
	objectRecords = 270
	// tailRecords is the number of records that the tests keep out of the bucket.
	tailRecords = 10
)

// The timestamps with which ListOffsets asks for an offset.
const (
	endOffset   = -1
	startOffset = -2
	localStart  = -4
	lastTiered  = -5
)

// node is a server and a Kafka client of its cluster.
type node struct {
	*harness.Server
	t     *testing.T
	kafka *kgo.Client
}

func start(t *testing.T, flags ...string) *node {
	t.Helper()
	n := &node{Server: harness.Start(t, slices.Concat(flags, []string{"--data-shards", "4"})...), t: t}
	n.kafka = n.client()
	return n
}

func (n *node) client(more ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(clientOptions(n.Kafka()), more...)...)
	check(n.t, err)
	n.t.Cleanup(c.Close)
	return c
}

func clientOptions(seed string) []kgo.Opt {
	return []kgo.Opt{
		kgo.SeedBrokers(seed), kgo.AlwaysRetryEOF(), kgo.MetadataMinAge(20 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()),
	}
}

// bounded returns a context that ends after patience.
func bounded(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

// cli runs a command that must succeed, and returns its output.
func (n *node) cli(command string) string { return n.cliWith("", command) }

func (n *node) cliWith(stdin, command string) string {
	n.t.Helper()
	out, errs, code := n.CLI(stdin, strings.Fields(command)...)
	if code != 0 {
		n.t.Fatalf("polylog %s: exit code %d: %s%s", command, code, out, errs)
	}
	return out
}

// try runs a command, and returns its output. If the command fails, the error contains the output.
func (n *node) try(command string) (string, error) {
	out, errs, code := n.CLI("", strings.Fields(command)...)
	if code != 0 {
		return out, fmt.Errorf("polylog %s: exit code %d: %s%s", command, code, out, errs)
	}
	return out, nil
}

// retry repeats a command until it succeeds.
func (n *node) retry(command string) (out string) {
	n.t.Helper()
	harness.Eventually(n.t, func() (err error) {
		out, err = n.try(command)
		return err
	})
	return out
}

// show returns the JSON output of a command.
func show[T any](n *node, command string) (result T) {
	n.t.Helper()
	check(n.t, json.Unmarshal([]byte(n.retry(command+" --format json")), &result))
	return result
}

// awaitOutput waits until a command prints the given words, whatever its exit code.
func (n *node) awaitOutput(command, words string) {
	n.t.Helper()
	harness.Eventually(n.t, func() error {
		out, errs, _ := n.CLI("", strings.Fields(command)...)
		return contains(out+errs, words)
	})
}

func (n *node) awaitLog(words string) {
	n.t.Helper()
	harness.Eventually(n.t, func() error { return contains(n.Log(), words) })
}

// value returns the value of the record with the given number, which is also its offset.
func value(number int) string {
	head := fmt.Sprintf(`{"n":%d,"pad":"`, number)
	return head + strings.Repeat(string(rune('a'+number%26)), recordBytes-len(head)-2) + `"}`
}

// write appends the given number of records to partition 0 of a topic, queue or stream.
func (n *node) write(name string, count int) {
	n.t.Helper()
	records, first := make([]*kgo.Record, count), n.offset(name, endOffset)
	for i := range records {
		records[i] = &kgo.Record{Topic: name, Value: []byte(value(first + i))}
	}
	check(n.t, n.kafka.ProduceSync(bounded(n.t), records...).FirstErr())
}

// offset asks the leader of partition 0 for an offset.
func (n *node) offset(name string, timestamp int64) (offset int) {
	n.t.Helper()
	request := kmsg.NewPtrListOffsetsRequest()
	request.Topics = []kmsg.ListOffsetsRequestTopic{{
		Topic: name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: timestamp}},
	}}
	harness.Eventually(n.t, func() error {
		response, err := request.RequestWith(n.t.Context(), n.kafka)
		if err != nil {
			return err
		}
		p := response.Topics[0].Partitions[0]
		offset = int(p.Offset)
		return kerr.ErrorForCode(p.ErrorCode)
	})
	return offset
}

// setUploads turns the uploads of topics, queues or streams on or off. Either way, the nodes evict
// every record that the bucket has.
func (n *node) setUploads(on bool, names ...string) {
	n.t.Helper()
	for _, name := range names {
		n.retry(fmt.Sprintf("topic alter %s -c local.retention.bytes=0 -c remote.log.copy.disable=%t", name, !on))
	}
}

// awaitEviction waits until only the bucket has the records.
func (n *node) awaitEviction(names ...string) {
	n.t.Helper()
	for _, name := range names {
		harness.Eventually(n.t, func() error {
			return equal("the local log start offset of "+name, n.offset(name, localStart), n.offset(name, endOffset))
		})
	}
}

// fill gives each topic, queue or stream some objects that only the bucket has, and then a tail that
// only the disk has. It returns the number of records in each.
func (n *node) fill(objects int, names ...string) int {
	n.t.Helper()
	n.setUploads(false, names...)
	for range objects {
		for _, name := range names {
			n.write(name, objectRecords)
		}
		n.setUploads(true, names...)
		n.awaitEviction(names...)
		n.setUploads(false, names...)
	}
	for _, name := range names {
		n.write(name, tailRecords)
	}
	return objects*objectRecords + tailRecords
}

// folder is a bucket in the file system. Its URL names a symbolic link, so that an outage begins
// and ends in one step.
type folder struct {
	t   *testing.T
	dir string
}

func newFolder(t *testing.T) folder {
	f := folder{t, t.TempDir()}
	check(t, os.Mkdir(filepath.Join(f.dir, "objects"), 0o755))
	check(t, os.WriteFile(filepath.Join(f.dir, "no-folder"), nil, 0o644))
	f.repair()
	return f
}

func (f folder) url() string { return "file://" + filepath.Join(f.dir, "bucket") }

// fail makes every request fail, remove makes the bucket disappear, and repair undoes both.
func (f folder) fail()   { f.link("no-folder") }
func (f folder) remove() { f.link("nothing") }
func (f folder) repair() { f.link("objects") }

func (f folder) link(target string) {
	check(f.t, os.Symlink(target, filepath.Join(f.dir, "next")))
	check(f.t, os.Rename(filepath.Join(f.dir, "next"), filepath.Join(f.dir, "bucket")))
}

// find returns the paths of the objects whose keys match a pattern.
func (f folder) find(pattern string) []string {
	f.t.Helper()
	paths, _ := filepath.Glob(filepath.Join(f.dir, "objects", pattern)) // the patterns are valid
	paths = slices.DeleteFunc(paths, func(path string) bool { return strings.HasPrefix(filepath.Base(path), ".") })
	if len(paths) == 0 {
		f.t.Fatalf("the bucket has no object %s", pattern)
	}
	return paths
}

// tempFile returns the path of a new file with the given text.
func tempFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	check(t, os.WriteFile(path, []byte(text+"\n"), 0o600))
	return path
}

func equal[T comparable](what string, got, want T) error {
	if got != want {
		return fmt.Errorf("%s is %v, want %v", what, got, want)
	}
	return nil
}

func contains(text, words string) error {
	if !strings.Contains(text, words) {
		return fmt.Errorf("%q is not in:\n%s", words, text)
	}
	return nil
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
