package s3sink

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/lib/egress"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// Bucket is where the files go. Its methods are those of bucket.Target, and end by themselves.
type Bucket interface {
	Check(ctx context.Context, prefix string) error
	List(ctx context.Context, prefix string, each func(key string)) error
	Tag(ctx context.Context, key string) (string, error)
	Upload(ctx context.Context, u bucket.Upload) error
}

// Class returns the connector's class.
func Class() *plugin.Class { return ClassWith(openS3) }

// ClassWith is Class with another kind of bucket, for the simulator. open must not block.
func ClassWith(open func(*plugin.Config, *plugin.Host) (Bucket, error)) *plugin.Class {
	return &plugin.Class{
		Names: []string{"io.confluent.connect.s3.S3SinkConnector"},
		Title: "S3 sink", Doc: "Writes topics to S3 as JSON lines, bytes, Parquet or Avro, each record once.",
		Sink: true, Stores: true, Unordered: true, OmitsHeaders: true, Settings: settings(),
		New: func(c *plugin.Config, host *plugin.Host) (plugin.Connector, error) {
			layout, layoutErr := layoutOf(c)
			b, bucketErr := open(c, host)
			if err := errors.Join(layoutErr, bucketErr); err != nil {
				return nil, err
			}
			return &connector{
				bucket: b, layout: layout, spoolDir: host.SpoolDir, flushSize: c.Int("flush.size"),
				span: c.Millis("rotate.interval.ms"), schedule: c.Millis("rotate.schedule.interval.ms"),
				skipTombstones: c.String("behavior.on.null.values") == "ignore", place: placeOf(c),
			}, nil
		},
	}
}

type connector struct {
	bucket   Bucket
	layout   *layout
	spoolDir string
	// flushSize, span and schedule decide when files close. The times are off unless they are positive.
	flushSize      int64
	span, schedule time.Duration
	skipTombstones bool
	// place describes the bucket.
	place string
}

// placeOf leaves out the region, since the names of AWS's buckets are global.
func placeOf(c *plugin.Config) string {
	place := fmt.Sprintf("the bucket %q", c.String("s3.bucket.name"))
	if endpoint, err := url.Parse(c.String("store.url")); err == nil && endpoint.Host != "" {
		place += " at " + strings.ToLower(endpoint.Host)
	}
	return place
}

// Claim implements plugin.Exclusive. Two sinks that start together would not see each other's files.
func (c *connector) Claim() (setting, what string) {
	return "topics.dir", fmt.Sprintf("the directory %q of %s", c.layout.Root, c.place)
}

// Batching implements plugin.Batcher. It has the times by which newBatch closes a batch.
func (c *connector) Batching() time.Duration {
	times := []time.Duration{c.schedule}
	if c.layout.TimeOf == timeOfClock {
		times = append(times, c.span, time.Duration(c.layout.Period)*time.Millisecond)
	}
	longest := plugin.UntilFull
	for _, d := range times {
		if d > 0 {
			longest = min(longest, d)
		}
	}
	return longest
}

// Validate implements plugin.Connector.
func (c *connector) Validate(ctx context.Context) []plugin.Problem {
	err := c.bucket.Check(ctx, c.layout.Root)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, bucket.ErrNoBucket):
		return []plugin.Problem{plugin.Invalid("s3.bucket.name", "%v", err)}
	case errors.Is(err, bucket.ErrDenied):
		return []plugin.Problem{plugin.Invalid("aws.access.key.id", "%v; the key needs s3:ListBucket, s3:GetObject and s3:PutObject", err)}
	}
	return []plugin.Problem{plugin.Invalid("store.url", "%v", err)}
}

// s3 is a bucket.Target whose requests have time limits.
type s3 struct{ target *bucket.Target }

func openS3(c *plugin.Config, host *plugin.Host) (Bucket, error) {
	keys := bucket.Credentials{AccessKey: c.String("aws.access.key.id"), SecretKey: c.String("aws.secret.access.key")}
	keys.Role = keys == (bucket.Credentials{})
	if keys.Role && !host.NodeCredentials {
		return nil, plugin.Invalid("aws.access.key.id", "is required, unless the server's setting connect.node-credentials allows the node's role")
	}
	dial, err := host.Proxied("s3.proxy.url", c.String("s3.proxy.url"), c.String("s3.proxy.user"), c.String("s3.proxy.password"))
	if err != nil {
		return nil, err
	}
	target, err := bucket.OpenTarget(bucket.TargetOptions{
		Name: c.String("s3.bucket.name"), Endpoint: c.String("store.url"), Region: c.String("s3.region"),
		Credentials: keys, Transport: egress.Transport(dial), NoDualStack: !c.Bool("s3.dualstack.enabled"), Logger: host.Logger,
	})
	if err != nil {
		return nil, plugin.Invalid("", "check s3.bucket.name, store.url and the keys: %v", err)
	}
	return s3{target}, nil
}

func (b s3) Check(ctx context.Context, prefix string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return b.target.Check(ctx, prefix)
}

// List limits the time between two keys, since a directory may have any number of them.
func (b s3) List(ctx context.Context, prefix string, each func(key string)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stalled := time.AfterFunc(requestTimeout, cancel)
	defer stalled.Stop()
	return b.target.List(ctx, prefix, func(key string) {
		stalled.Reset(requestTimeout)
		each(key)
	})
}

func (b s3) Tag(ctx context.Context, key string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return b.target.Tag(ctx, key)
}

func (b s3) Upload(ctx context.Context, u bucket.Upload) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout+time.Duration(u.Content.Size()/slowestUpload)*time.Second)
	defer cancel()
	return b.target.Upload(ctx, u)
}

// retried marks an error of the bucket as temporary, unless its address must not be called.
func retried(err error) error {
	if errors.Is(err, egress.ErrRefused) {
		return err
	}
	return plugin.Temporary(err)
}
