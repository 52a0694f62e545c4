package opstest

import (
	"archive/zip"
	"compress/gzip"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/diagnostics"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// TestDebugging runs its parts one after the other, because the process has only one profiler.
func TestDebugging(t *testing.T) { //nolint:tparallel // see above
	t.Parallel()
	t.Run("profiles", testProfiles)
	t.Run("no secrets", testBundleHoldsNoSecrets)
	t.Run("a hung disk", testBundleOfAHungDisk)
	t.Run("cluster", testBundleOfACluster)
}

// loggedNode starts a node whose log the test can search.
func loggedNode(t *testing.T, fs vfs.FS, change func(*config.Config)) (*node, *sharedLog) {
	c, log := config.Default(), new(sharedLog)
	c.Data.Dir, c.Data.Shards, c.Cluster.Listen = "data", 2, anyPort
	c.ListenOn(anyPort)
	change(&c)
	options := serverOptions(t, c, fs)
	options.Logger = slog.New(slog.NewTextHandler(log, nil))
	s, err := server.Start(t.Context(), options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	return &node{t: t, Server: s}, log
}

// unpacked returns an archive's files by name. It also decompresses those that are compressed themselves.
func (n *node) unpacked(content string) map[string]string {
	n.t.Helper()
	archive, err := zip.NewReader(strings.NewReader(content), int64(len(content)))
	n.must(err)
	files := map[string]string{}
	for _, f := range archive.File {
		r, err := f.Open()
		n.must(err)
		text, err := io.ReadAll(r)
		n.must(err)
		files[f.Name] = n.gunzipped(string(text))
	}
	return files
}

func (n *node) gunzipped(content string) string {
	r, err := gzip.NewReader(strings.NewReader(content))
	if err != nil {
		return content
	}
	text, err := io.ReadAll(r)
	n.must(err)
	return string(text)
}

// bundle runs 'polylog debug bundle', and returns the files and all that it has printed.
func (n *node) bundle() (files map[string]string, printed string) {
	n.t.Helper()
	path := filepath.Join(n.t.TempDir(), "bundle.zip")
	out, errs, code := n.tryCLI("", "debug", "bundle", path, "--seconds", "1")
	if code != 0 {
		n.t.Fatalf("exit %d: %s", code, errs)
	}
	content, err := os.ReadFile(path)
	n.must(err)
	return n.unpacked(string(content)), out + errs
}

func testProfiles(t *testing.T) {
	n, log := loggedNode(t, vfs.NewMem(), func(*config.Config) {})
	n.addUser("root", "administrator")
	n.addUser("watcher", "monitoring")
	for _, path := range []string{"/v1/debug/pprof/heap", "/v1/debug/bundle?seconds=1", "/debug-bundle?seconds=1"} {
		n.as("watcher:secret").wantStatus(http.StatusForbidden, "GET", path, "")
	}
	n.contains(n.gunzipped(n.as("root:secret").api("GET", "/v1/debug/pprof/goroutine", "")), "replica.(*Host).Run")
	n.eventually("the profile is audited", func() bool { return log.has("user=root", "GET /v1/debug/pprof/goroutine") })
	n.wantStatus(http.StatusNotFound, "GET", "/v1/debug/pprof/cmdline", "")
	n.wantStatus(http.StatusBadRequest, "GET", "/v1/debug/pprof/goroutine?debug=2", "")
	n.wantStatus(http.StatusBadRequest, "GET", "/v1/debug/pprof/profile?seconds=61", "")
	n.wantStatus(http.StatusBadRequest, "GET", "/v1/debug/bundle", "")

	if strings.Contains(n.as("watcher:secret").page("/node"), "debug-bundle") {
		t.Error("the console offers a bundle to a user who may not have it")
	}
	n.contains(n.page("/node"), "debug-bundle?seconds=10")
	existing := n.file("existing.zip", "precious")
	n.fails(1, "debug", "bundle", existing)
	if content, _ := os.ReadFile(existing); string(content) != "precious" {
		t.Errorf("an existing file now holds %.20q", content)
	}
}

// mark is a part of every planted secret and message.
const mark = "zq7planted"

// plant stores secrets and messages, and causes errors about them. It returns the secrets that lack the mark.
func (n *node) plant() []string {
	n.submit("/put-user", "user", "app", "password", mark+"-password", "tags", "administrator")
	n.as("app:"+mark+"-password").api("GET", "/v1/queues", "")
	n.as(mark+"-typed-as-name:"+mark).wantStatus(http.StatusUnauthorized, "GET", "/v1/queues", "")
	n.cli("queue", "create", "backlog")
	n.cli("topic", "create", "events")
	n.produceLines(mark+"-kafka\n", "events")
	n.api("POST", "/v1/topics/events/records", `[{"key":"`+mark+`-key","value":"`+mark+`-http"}]`)
	n.api("POST", "/v1/management/exchanges/%2F/amq.default/publish",
		`{"routing_key":"backlog","payload":"`+mark+`-amqp","payload_encoding":"string","properties":{"headers":{"h":"`+mark+`"}}}`)
	n.publishAMQP("amq.direct", mark+"-unroutable", false)
	n.redisCommand("XADD", "clicks", "*", mark+"-field", mark+"-redis")
	n.redisCommand("SET", mark+"-redis-key", "1")
	n.aws("AmazonSQS.CreateQueue", `{"QueueName":"jobs"}`)
	n.aws("AmazonSQS.SendMessage", `{"QueueUrl":"http://localhost/000000000000/jobs","MessageBody":"`+mark+`-sqs"}`)
	n.aws("Kinesis_20131202.CreateStream", `{"StreamName":"feed","ShardCount":1}`)
	encoded := base64.StdEncoding.EncodeToString([]byte(mark))
	n.aws("Kinesis_20131202.PutRecord", `{"StreamName":"feed","PartitionKey":"`+mark+`","Data":"`+encoded+`"}`)
	n.runSQL(`CREATE STREAM raw (a STRING) WITH (KAFKA_TOPIC='events', VALUE_FORMAT='JSON');
		CREATE STREAM chosen AS SELECT a FROM raw WHERE a <> '` + mark + `-literal';`)
	n.api("PUT", "/v1/management/parameters/shovel/%2F/courier", `{"value":{"src-uri":"amqp://","src-queue":"outbox",`+
		`"dest-uri":"amqp://stranger:`+mark+`-shovel@`+n.Address("amqp", false)+`","dest-queue":"inbox"}}`)

	endpoint := httptest.NewServer(http.NotFoundHandler())
	n.t.Cleanup(endpoint.Close)
	n.api("PUT", "/v1/connect/connectors/failing/config", `{"connector.class":"io.confluent.connect.http.HttpSinkConnector",`+
		`"topics":"events","key.converter":"StringConverter","value.converter":"org.apache.kafka.connect.json.JsonConverter",`+
		`"http.api.url":"`+endpoint.URL+`/`+mark+`-path?token=`+mark+`"}`)
	return []string{ // last, because AWS requests need a signature once there is an access key
		decoded[apitypes.Token](n, n.api("POST", "/v1/tokens", `{"user":"app"}`)).Secret,
		decoded[apitypes.NewAccessKey](n, n.api("POST", "/v1/access-keys", `{"user":"app"}`)).Secret,
		base64.StdEncoding.EncodeToString([]byte("app:" + mark + "-password")),
		encoded[:12],
	}
}

func testBundleHoldsNoSecrets(t *testing.T) {
	n, log := loggedNode(t, vfs.NewMem(), func(c *config.Config) {
		c.AllowHosts = "127.0.0.1"
		c.Tier.AccessKey = mark + "-access-key"
		c.Kafka.OAuth.Issuer = "https://user:" + mark + "@127.0.0.1/?key=" + mark
	})
	const aboutRecord = "converting the value" // no error about a record may be copied, whether or not it quotes one today
	secrets := append(n.plant(), mark, aboutRecord)
	n.Logger().Warn("a line that a later version adds", "record", mark)
	n.eventually("health and the log describe a record", func() bool {
		return strings.Contains(n.api("GET", "/v1/health?checks=connectors", ""), aboutRecord) && log.has("failing", aboutRecord)
	})

	n.cli("topic", "create", "flooded")
	// With these versions, the client's first request is too new for the server.
	flooder := n.kafkaApp("flooded", kgo.ClientID("flooder"), kgo.MaxVersions(kversion.Stable()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	flooding, stop := context.WithCancel(t.Context())
	defer stop()
	go func() {
		for pace := time.Tick(10 * time.Millisecond); flooding.Err() == nil; <-pace {
			flooder.ProduceSync(flooding, kgo.StringRecord(strings.Repeat(mark, 5000)))
		}
	}()
	files := n.unpacked(n.api("GET", "/debug-bundle?seconds=1", ""))
	stop()
	for name, content := range files {
		for _, secret := range secrets {
			if at := strings.Index(content, secret); at >= 0 {
				t.Errorf("%s holds a secret: %.200q", name, content[max(at-100, 0):])
			}
		}
		if base := filepath.Base(name); !strings.Contains(files["README.txt"], strings.NewReplacer("-1.", "-N.", "-2.", "-N.").Replace(base)) &&
			filepath.Ext(name) != ".pprof" && name != "README.txt" {
			t.Errorf("the README does not explain %s", name)
		}
	}
	n.contains(files["node-1/health.json"], "CONNECTOR_", `"failing"`)
	n.contains(files["node-1/log.txt"], `"failing"`)
	n.contains(files["node-1/settings.json"], `"data.shards": "2"`)
	n.contains(files["node-1/queues.json"], `"backlog"`)
	n.contains(files["node-1/metrics-2.txt"], "polylog_wal_flushes_total")
	n.contains(files["node-1/cpu.pprof"], "nanoseconds")
	n.contains(files["node-1/goroutine.pprof"], "replica.(*Host).Run")
	if problems := files["node-1/problems.json"]; problems != "" {
		t.Errorf("a healthy node has problems: %s", problems)
	}
	if runtime.SetMutexProfileFraction(-1) != 0 {
		t.Error("mutexes are still sampled")
	}
	if strings.Contains(files["node-1/machine-1.txt"], "/proc/") { // only Linux counts a Kafka client's bytes
		busiest := decoded[struct{ Busiest []struct{ Client string } }](n, files["node-1/connections.json"]).Busiest
		if len(busiest) == 0 || busiest[0].Client != "flooder" {
			t.Errorf("the busiest clients are %q", busiest)
		}
	}
}

// hangingFS creates no file while hangs is set, until resumed is closed.
type hangingFS struct {
	vfs.FS
	hangs   atomic.Bool
	resumed chan struct{}
}

func (fs *hangingFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if fs.hangs.Load() {
		<-fs.resumed
	}
	return fs.FS.Create(name, category)
}

func testBundleOfAHungDisk(t *testing.T) {
	fs := &hangingFS{FS: vfs.NewMem(), resumed: make(chan struct{})}
	n, _ := loggedNode(t, fs, func(*config.Config) {})
	fs.hangs.Store(true)
	defer close(fs.resumed)
	files, _ := n.bundle()
	n.contains(files["node-1/disk.json"], "completed only 0 of 5")
}

func testBundleOfACluster(t *testing.T) {
	first := single(t)
	invitation := first.invitation()
	older := startNode(t, invitation)
	last := startNode(t, first.invitation())
	t.Cleanup(func() { stopAll(first, older, last) })
	last.eventually("the cluster is healthy", func() bool {
		status := last.cluster()
		return status.Health == "ok" && len(status.Nodes) == 3
	})
	files, printed := last.bundle()
	last.contains(printed, "3 nodes of 3")
	for node := 1; node <= 3; node++ {
		last.contains(files[fmt.Sprintf("node-%d/cluster.json", node)], fmt.Sprintf(`"node": %d`, node))
	}
	for name, content := range files {
		if strings.Contains(content, invitation) {
			t.Errorf("%s holds the invitation", name)
		}
	}

	older.Calls().Handle("ops.bundle-part", func([]byte) []byte { return nil }) // as a node without the service answers
	_, printed = last.bundle()
	last.contains(printed, "node 2 did not answer: it runs an older version", "2 nodes of 3")

	stopAll(first, older)
	last.eventually("the node sheds its clients", func() bool { return !last.Members().Fitness().Serves() })
	files, printed = last.bundle()
	last.contains(printed, "node 1 did not answer", "node 2 did not answer", "1 node of 3")
	last.contains(files["node-3/health.json"], "critical")
	if missing := decoded[diagnostics.Summary](last, files[diagnostics.SummaryFile]).Missing; len(missing) != 2 {
		t.Errorf("the summary misses %v", missing)
	}
}
