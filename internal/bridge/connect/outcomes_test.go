package connect_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/bridge/connect/s3sink"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// emptyBucket discards its files.
type emptyBucket struct{ name string }

func openEmptyBucket(c *plugin.Config, _ *plugin.Host) (s3sink.Bucket, error) {
	return emptyBucket{c.String("s3.bucket.name")}, nil
}

func (emptyBucket) Check(context.Context, string) error              { return nil }
func (emptyBucket) List(context.Context, string, func(string)) error { return nil }
func (emptyBucket) Tag(context.Context, string) (string, error)      { return "", nil }
func (emptyBucket) Upload(context.Context, bucket.Upload) error      { return nil }

// picky is a sink that also consumes queues, where it refuses the row 3, and that keeps offsets outside.
type picky struct {
	sink
	forgotten *atomic.Int32
}

func pickyClass(forgotten *atomic.Int32) *plugin.Class {
	return &plugin.Class{
		Names:    []string{"Picky"},
		Sink:     true,
		Settings: []plugin.Setting{{Name: "queues"}, {Name: "url"}, {Name: "count", Type: plugin.Int}, {Name: "hold", Type: plugin.Boolean}},
		New: func(x *plugin.Config, _ *plugin.Host) (plugin.Connector, error) {
			return picky{sink{numbers{x}}, forgotten}, nil
		},
	}
}

// Validate quotes the end of the URL, as a library's error might.
func (p picky) Validate(context.Context) []plugin.Problem {
	if _, path, found := strings.Cut(p.config.String("url"), "example"); found {
		return []plugin.Problem{plugin.Invalid("url", "cannot get %s", path)}
	}
	return nil
}

func (p picky) SetOffsets(_ context.Context, partitions []plugin.Partition) error {
	for _, partition := range partitions {
		if partition.Offset == -1 {
			p.forgotten.Add(1)
		}
	}
	return nil
}

func (picky) RunQueue(ctx context.Context, task plugin.QueueTask) error {
	for task.Report(nil); ; {
		messages, err := task.Receive(ctx, 1, time.Hour)
		if err != nil {
			return err
		}
		for _, m := range messages {
			if n, _ := m.Value.Field("n"); n.Value.Int() == 3 {
				task.Settle(m, plugin.DeadLetter, errors.New("unlucky"))
			} else {
				task.Settle(m, plugin.Ack, nil)
			}
		}
	}
}

func TestQueueDropsNoRefusedMessage(t *testing.T) {
	c, settings := start(t), lease.DefaultSettings()
	settings.DeliveryLimit = 5
	c.must(broker.AwaitContext(t.Context(), func(done func(error)) {
		queue := metadata.NewTopic{Name: "rows", Partitions: 1, Replication: -1, Queue: &settings}
		c.broker.Metadata.CreateTopics(shard.NoClient, []metadata.NewTopic{queue}, false, func(results []metadata.TopicResult) {
			done(results[0].Err)
		})
	}))
	c.await(c.put("Source", "count=6"+plainJSON), `"records":6`, `"lag":0`)
	stored, err := c.try("Picky", "queues=rows"+plainJSON)
	c.must(err)
	if len(stored.Warnings) != 1 || !strings.Contains(stored.Warnings[0], "delivery limit") {
		t.Errorf("the warnings are %q", stored.Warnings)
	}
	x := stored.Connector
	c.await(x, `"state":"FAILED"`, `offset 3 of the queue`, "unlucky", "dead-letter target", `"lag":3`)

	const tolerant = "queues=rows errors.tolerance=all errors.deadletterqueue.topic.name="
	if _, err := c.try("Picky", tolerant+"rows"); !errors.Is(err, connect.ErrInvalid) {
		t.Errorf("a queue as its own dead-letter topic: %v", err)
	}
	c.put("Picky", tolerant+"bad"+plainJSON)
	c.await(x, `"lag":0`, `"rejected":1`, `"healthy":false`)
	if got := c.values("bad"); fmt.Sprint(got) != `[{"n":3,"secret":"x"}]` {
		t.Errorf("the dead letters are %q", got)
	}
}

func TestSourceSkipsARecordForAnImpossibleTopic(t *testing.T) {
	c := start(t)
	const settings = "count=2 transforms=r transforms.r.type=RegexRouter transforms.r.regex=.* transforms.r.replacement=a+b"
	x := c.put("Source", settings)
	c.await(x, `"state":"FAILED"`, "invalid topic name", "RegexRouter", "set errors.tolerance to all")
	c.put("Source", settings+" errors.tolerance=all")
	c.await(x, `"state":"RUNNING"`, `"rejected":2`, `"healthy":false`)
}

func TestForgottenSinkStartsAnew(t *testing.T) {
	c, ctx := start(t), t.Context()
	c.await(c.put("Source", "count=2 topic.creation.default.partitions=1"), `"records":2`, `"lag":0`)
	c.await(c.put("Picky", "topics=rows"), `"records":2`, `"lag":0`)
	c.must(c.Delete(ctx, "", "Picky", false))
	stored, err := c.try("Picky", "topics=rows")
	c.must(err)
	if len(stored.Warnings) != 1 || !strings.Contains(stored.Warnings[0], `continues from the offsets of the group "connect-Picky"`) {
		t.Errorf("the warnings are %q", stored.Warnings)
	}
	c.await(stored.Connector, `"healthy":true`, `"records":0`, `"lag":0`)

	c.must(c.Delete(ctx, "", "Picky", true))
	stored, err = c.try("Picky", "topics=rows")
	c.must(err)
	if stored.Warnings != nil || c.forgotten.Load() != 1 {
		t.Errorf("the warnings are %q, and %d offsets were forgotten outside", stored.Warnings, c.forgotten.Load())
	}
	c.await(stored.Connector, `"records":2`, `"lag":0`)
}

func TestSecretsInURLs(t *testing.T) {
	c := start(t)
	for value, secret := range map[string]bool{
		"https://host:8443/":        false,
		"http://[::1]:80, http://b": false,
		"host:8081":                 false,
		"https://host/T0/token":     true,
		"https://host?token":        true,
		"http://u:pass@host":        true,
		"u:pass@host":               true,
		"http://a,http://u:p/w@b":   true,
	} {
		for _, name := range []string{"url", "value.converter.schema.registry.url"} {
			if got := c.Masked(rest.Config{"connector.class": "Picky", name: value})[name]; (got == rest.Hidden) != secret {
				t.Errorf("%s=%s is shown as %s", name, value, got)
			}
		}
	}
	_, err := c.try("Picky", "topics=rows url=https://example/PATHTOKEN?token=QTOKEN")
	if err == nil || !strings.Contains(err.Error(), "cannot get [hidden]?[hidden]") {
		t.Error(err)
	}
}

func TestWebhookShowsItsRequests(t *testing.T) {
	c := start(t)
	c.await(c.put("Source", "count=1"), `"records":1`)
	x := c.put("HttpSource", "topic=rows signature.scheme=github signing.secret=0123456789abcdef")
	c.Count(x, connect.Unsigned)
	c.await(x, `"unsigned_requests","number":1`, "wrong signature", `"healthy":false`)
	for _, outcome := range []connect.Receipt{connect.Written, connect.Repeated, connect.Written, connect.Unsigned} {
		c.Count(x, outcome)
	}
	c.await(x, `"records":2`, `"unsigned_requests","number":2`, `"healthy":true`)
}
