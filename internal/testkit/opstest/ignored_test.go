package opstest

import (
	"bytes"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// sharedLog is a log that can be read while it is written.
type sharedLog struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *sharedLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

// has reports whether one line has both texts.
func (l *sharedLog) has(a, b string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for line := range strings.Lines(l.text.String()) {
		if strings.Contains(line, a) && strings.Contains(line, b) {
			return true
		}
	}
	return false
}

// startOn starts a single node on a file system, at a feature level or, with 0, the highest.
func startOn(t *testing.T, fs vfs.FS, level uint32, log *sharedLog) *node {
	t.Helper()
	c := config.Default()
	c.Data.Dir, c.Data.Shards, c.Cluster.Listen = "data", 2, anyPort
	c.ListenOn(anyPort)
	o := serverOptions(t, c, fs)
	o.Logger, o.InitialLevel = slog.New(slog.NewTextHandler(log, nil)), level
	s, err := server.Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	return &node{t: t, Server: s}
}

func TestUnroutableAfterRestart(t *testing.T) {
	t.Parallel()
	fs := vfs.NewMem()
	n := startOn(t, fs, 0, &sharedLog{})
	n.publishAMQP("amq.topic", "lost", false)
	n.contains(n.unroutable("amq.topic"), "1 dropped lost")
	n.Stop()
	n = startOn(t, fs, 0, &sharedLog{})
	if got := n.unroutable("amq.topic"); got != "1 dropped lost" {
		t.Errorf("after the restart: %q", got)
	}
}

func TestIgnoredSettingsAreReported(t *testing.T) {
	t.Parallel()
	log := &sharedLog{}
	n := startOn(t, vfs.NewMem(), 0, log)
	logged := func(object, setting string) {
		t.Helper()
		n.eventually(object+": the log has "+setting, func() bool { return log.has(object, setting+" has no effect") })
	}
	reported := func(object, setting, command, page, name string) {
		t.Helper()
		logged(object, setting)
		n.exits(0, "", command, setting+" has no effect")
		n.contains(strings.ToLower(n.page(page, "name", name)), strings.ToLower(setting)+" has no effect")
	}
	n.exits(0, "", "queue create five --argument x-queue-type=quorum --argument x-quorum-initial-group-size=5", "has no effect")
	reported("queue five", "x-quorum-initial-group-size", "queue describe five", "/queue", "five")
	n.exits(0, "", "topic create safe -c min.insync.replicas=2", "min.insync.replicas has no effect")
	reported("topic safe", "min.insync.replicas", "topic describe safe", "/topic", "safe")
	n.cli("exchange", "create", "typo", "--argument", "x-alternate-exchange=other")
	reported("exchange typo", "x-alternate-exchange", "exchange describe typo", "/exchange", "typo")
	n.api("POST", "/v1/bindings", `{"source":"typo","destination":"five","arguments":{"x-match":"all"}}`)
	reported("exchange typo", "x-match", "exchange describe typo", "/exchange", "typo")

	n.cli("queue", "create", "classic")
	n.api("PUT", "/v1/policies/limit", `{"pattern":"^classic$","applyTo":"queues","definition":{"delivery-limit":3,"ha-mode":"all"}}`)
	reported("policy limit", "delivery-limit", "queue describe classic", "/queue", "classic")
	reported("policy limit", "ha-mode", "policy list", "/policies", "")
	status, text := n.tryAPI("PUT", "/v1/policies/bad", `{"pattern":".","applyTo":"queues","definition":{"max-length":3,"retry-jitter":5000}}`)
	n.contains(text, "retry-jitter", "out of range")
	if status != http.StatusBadRequest {
		t.Errorf("a policy with a value out of range: %d", status)
	}

	n.aws("AmazonSQS.CreateQueue", `{"QueueName":"locked","Attributes":{"KmsMasterKeyId":"alias/a"}}`)
	reported("queue locked", "KmsMasterKeyId", "queue describe locked", "/queue", "locked")
	n.aws("AmazonSQS.AddPermission", `{"QueueUrl":"locked","Label":"a","AWSAccountIds":["111122223333"],"Actions":["SendMessage"]}`)
	reported("queue locked", "Policy", "queue describe locked", "/queue", "locked")
	n.api("PUT", "/v1/sns-topics/news", `{"attributes":{"KmsMasterKeyId":"alias/a"}}`)
	reported("exchange news", "KmsMasterKeyId", "sns describe news", "/exchange", "news")
	n.api("POST", "/v1/sns-topics/news/subscriptions", `{"queue":"locked","attributes":{"RedrivePolicy":"{\"deadLetterTargetArn\":\"a\"}"}}`)
	reported("exchange news", "RedrivePolicy", "sns describe news", "/exchange", "news")
	n.cli("stream", "create", "clicks", "--type", "kinesis")
	n.aws("Kinesis_20131202.StartStreamEncryption", `{"StreamName":"clicks","EncryptionType":"KMS","KeyId":"alias/a"}`)
	reported("clicks", "KeyId", "stream describe clicks", "/stream", "clicks")

	c := n.amqp()
	n.must(c.Call(&wire.BasicConsume{Queue: []byte("classic"), NoLocal: true}, &wire.BasicConsumeOk{}))
	logged("a consumer of classic", "no-local")
	asStream := field.Table(nil).AppendString("x-queue-type", "stream").AppendString("x-max-age", "1Y")
	n.must(c.Call(&wire.QueueDeclare{Queue: []byte("safe"), Durable: true, Arguments: asStream}, &wire.QueueDeclareOk{}))
	logged("topic safe", "x-max-age")

	out, errs, _ := n.tryCLI("", "queue", "create", "fine", "--argument", "x-message-ttl=5", "--argument", "x-queue-mode=lazy")
	if strings.Contains(out+errs, "no effect") || log.has("queue fine", "") {
		t.Errorf("harmless arguments are reported: %s%s", out, errs)
	}
}
