package connect_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect"
	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/httpsink"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/bridge/connect/s3sink"
	"github.com/polylog-mq/polylog/internal/bridge/connect/webhook"
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/bridge/secret"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/egress"
	"github.com/polylog-mq/polylog/internal/lib/properties"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
	"github.com/polylog-mq/polylog/internal/testkit/jobtest"
)

// numbers is a source of the rows 0 to count-1, or a sink for them.
type numbers struct{ config *plugin.Config }

var rowSchema = &data.Schema{Type: data.TypeStruct, Name: "Row", Fields: []data.Field{
	{Name: "n", Schema: &data.Schema{Type: data.TypeInt64}}, {Name: "secret", Schema: &data.Schema{Type: data.TypeString}},
}}

type source struct{ numbers }

func (numbers) Validate(context.Context) []plugin.Problem { return nil }

// Validate reads the settings that RunSource applies.
func (s source) Validate(context.Context) []plugin.Problem {
	_, _ = s.config.String("password"), s.config.Int("count")
	return nil
}

func (s source) RunSource(ctx context.Context, task plugin.SourceTask) error {
	accepts := fmt.Sprint("accepts: ", task.AcceptsRollback())
	if password := s.config.String("password"); password != "" {
		task.Show(plugin.Fact{Name: "rollback", Text: accepts})
		return plugin.Temporary(errors.New("refused " + password))
	}
	task.Report(nil)
	task.Show(plugin.Fact{Name: "rollback", Text: fmt.Sprint(accepts, ", then ", task.AcceptsRollback())})
	padding := ""
	if s.config.Bool("hold") { // commits leave out this unchanged part of the position
		padding = strings.Repeat(" and a long tail", 100)
	}
	next, _ := strconv.ParseInt(strings.TrimSuffix(string(task.Committed()), padding), 10, 64)
	for ; next < s.config.Int("count"); next++ {
		row := data.Datum{Schema: rowSchema, Value: data.Struct([]data.Value{data.Int(next), data.String("x")})}
		if _, err := task.Ready(ctx, time.Hour); err != nil {
			return err
		}
		if err := task.Emit(ctx, &plugin.Record{Topic: "rows", Value: row}); err != nil {
			return err
		}
		task.Advance(fmt.Append(nil, next+1, padding))
	}
	return task.Sleep(ctx, time.Hour)
}

func (source) Offsets(position []byte) ([]plugin.Offset, error) {
	return []plugin.Offset{{Offset: map[string]any{"next": string(position)}}}, nil
}

func (source) Position(_ []byte, changed []plugin.Offset) ([]byte, error) {
	return fmt.Append(nil, changed[0].Offset["next"]), nil
}

type sink struct{ numbers }

// RunSink rejects the row 3. With hold, it never advances. A count is an offset that it keeps outside.
func (s sink) RunSink(ctx context.Context, task plugin.SinkTask) error {
	if offset := s.config.Int("count"); offset > 0 {
		task.SeekTo(0, offset)
		task.Advance(0, offset) // counts are committed with a changed position, or else with the next heartbeat
	}
	for task.Report(nil); ; {
		records, err := task.Poll(ctx, 100, time.Hour)
		for i := 0; i < len(records) && err == nil; i++ {
			r := &records[i]
			if n, _ := r.Value.Field("n"); n.Value.Int() == 3 {
				err = task.Reject(r, errors.New("unlucky"))
				continue
			}
			if !s.config.Bool("hold") {
				task.Advance(r.Input, r.Offset+1)
			}
		}
		if err != nil {
			return err
		}
	}
}

type keeper struct{ numbers }

// RunSink shows where its run began, and then stores a state without advancing.
func (keeper) RunSink(ctx context.Context, task plugin.SinkTask) error {
	p := task.Partitions()[0]
	task.Store(0, []byte("intent"))
	if err := task.Commit(ctx); err != nil {
		return err
	}
	task.Show(plugin.Fact{Name: "start", Text: fmt.Sprintf("at %d with [%s]", p.Offset, p.State)})
	task.Report(nil)
	return task.Sleep(ctx, time.Hour)
}

type cluster struct {
	*connect.Service
	t       *testing.T
	broker  *broker.Broker
	secrets string
	// forgotten counts the offsets that the class Picky was told to forget.
	forgotten atomic.Int32
	recorder  recorder
	budget    *budget.Budget
}

func start(t *testing.T) *cluster { return startOn(t, brokertest.Running(t)) }

func startOn(t *testing.T, b *broker.Broker) *cluster {
	c, logger := &cluster{t: t, broker: b, secrets: t.TempDir()}, slog.New(slog.DiscardHandler)
	settings := []plugin.Setting{
		{Name: "count", Type: plugin.Int},
		{Name: "password", Type: plugin.Password},
		{Name: "hold", Type: plugin.Boolean},
	}
	c.budget = budget.New(32<<20, logger)
	c.Service = connect.New(connect.Options{
		Budget: c.budget,
		Broker: c.broker, Clock: clock.System(), Scheduler: clock.Goroutines{}, Logger: logger,
		Secrets: secret.Resolver{
			EnvPrefixes: []secret.Setting{{Name: "connect.env-prefix", Value: "CONNECTOR_"}},
			Dir:         secret.Setting{Name: "connect.secrets-dir", Value: c.secrets},
		},
		Dial:     new(egress.Dialer).DialContext,
		SpoolDir: func() (string, error) { return "", nil },
		Classes: []*plugin.Class{
			webhook.Class(), httpsink.ConfluentClass(), s3sink.ClassWith(openEmptyBucket), pickyClass(&c.forgotten), c.recorder.class(),
			{Names: []string{"Source"}, Settings: settings, New: func(x *plugin.Config, _ *plugin.Host) (plugin.Connector, error) { return source{numbers{x}}, nil }},
			{Names: []string{"Sink"}, Sink: true, Settings: settings, New: func(x *plugin.Config, _ *plugin.Host) (plugin.Connector, error) { return sink{numbers{x}}, nil }},
			{Names: []string{"Keeper"}, Sink: true, Stores: true, New: func(*plugin.Config, *plugin.Host) (plugin.Connector, error) { return keeper{}, nil }},
		},
	})
	jobs := job.Start(job.Options{
		Broker: c.broker,
		Kinds:  map[string]job.Kind{connect.KindName: c.Kind()},
		Clock:  clock.System(),
		Logger: logger,
	})
	c.Start(jobs)
	t.Cleanup(c.Close)
	t.Cleanup(jobs.Close)
	return c
}

// try stores a connector that is named after its class. The settings are separated by spaces.
func (c *cluster) try(class, settings string) (connect.Stored, error) {
	config, err := properties.Parse(strings.ReplaceAll("connector.class="+class+" "+settings, " ", "\n"))
	c.must(err)
	return c.Put(c.t.Context(), &connect.Request{Owner: access.Principal{Loopback: true}, Name: class, Config: config})
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) put(class, settings string) *connect.Connector {
	c.t.Helper()
	stored, err := c.try(class, settings)
	c.must(err)
	return stored.Connector
}

// await returns the first status whose JSON has all the given parts.
func (c *cluster) await(x *connect.Connector, parts ...string) rest.Status {
	c.t.Helper()
	for timeout := time.After(time.Minute); ; {
		status := c.Status(c.t.Context(), x)
		text, _ := json.Marshal(status)
		if !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(string(text), part) }) {
			return status
		}
		select {
		case <-timeout:
			c.t.Fatalf("the status %s lacks one of %s", text, parts)
		case <-time.After(5 * time.Millisecond):
		}
	}
}

func (c *cluster) values(topic string) (values []string) {
	c.t.Helper()
	partitions, err := jobtest.Records(c.broker.Metadata.TopicOf("", topic))
	c.must(err)
	for _, r := range slices.Concat(partitions...) {
		values = append(values, string(r.Value))
	}
	return values
}

const plainJSON = " value.converter.schemas.enable=false"

func TestSourceWritesEachRecordOnce(t *testing.T) {
	c, ctx := start(t), t.Context()
	const settings = plainJSON + " topic.creation.default.partitions=3 transforms=only transforms.only.type=ExtractField$Value transforms.only.field=n"
	x := c.put("Source", "count=50000"+settings)
	for range 10 {
		c.await(x, `"healthy":true`)
		_, err := c.Restart(ctx, x)
		c.must(err)
	}
	c.await(x, `"records":50000`, `"lag":0`)
	c.must(c.Delete(ctx, "", "Source", false))
	x = c.put("Source", "count=50002"+settings) // it continues from the kept position
	c.await(x, `"records":50002`, `"lag":0`)
	values := c.values("rows")
	if len(values) != 50002 || len(slices.Compact(slices.Sorted(slices.Values(values)))) != 50002 {
		t.Fatalf("the topic has %d records, or repeats some", len(values))
	}
	back := []plugin.Offset{{Offset: map[string]any{"next": 50001}}}
	if err := c.SetOffsets(ctx, x, back); !errors.Is(err, connect.ErrInvalid) {
		t.Fatalf("changing the offsets of a running source: %v", err)
	}
	c.must(c.SetState(ctx, x, rest.Stopped))
	c.must(c.SetOffsets(ctx, x, back))
	c.must(c.SetState(ctx, x, rest.Running))
	c.await(x, `"records":50003`)
}

func TestSinkStopsAtABadRecordOrSkipsItOnce(t *testing.T) {
	c, ctx := start(t), t.Context()
	const avro = " value.converter=AvroConverter"
	x := c.put("Sink", "topics=rows"+avro)
	c.await(x, `"healthy":false`, "does not exist")
	c.put("Source", "count=6 topic.creation.default.partitions=1"+avro)
	c.await(x, `"state":"FAILED"`, "offset 3 of partition 0", "unlucky", `"lag":3`)

	const tolerant = "topics=rows errors.tolerance=all errors.deadletterqueue.topic.name=bad errors.deadletterqueue.context.headers.enable=true" + avro
	c.put("Sink", tolerant+" hold=true")
	c.await(x, `"rejected":1`, `"healthy":false`, `"lag":3`)
	c.put("Sink", tolerant) // it reads the rejected record again
	c.await(x, `"lag":0`, `"rejected":1`)
	letters, err := jobtest.Records(c.broker.Metadata.TopicOf("", "bad"))
	c.must(err)
	if offset, _ := letters[0][0].Headers.Get("__connect.errors.offset"); len(letters[0]) != 1 || string(offset) != "3" {
		t.Errorf("there are %d dead letters, the first from offset %s", len(letters[0]), offset)
	}

	c.must(c.Delete(ctx, "", "Sink", false))
	x = c.put("Sink", tolerant) // it starts from its group
	c.await(x, `"healthy":true`, `"lag":0`, `"records":0`)
	c.must(c.SetState(ctx, x, rest.Stopped))
	c.must(c.SetOffsets(ctx, x, nil))
	c.await(x, `"lag":6`)
	c.must(c.SetOffsets(ctx, x, []plugin.Offset{{
		Partition: map[string]any{"kafka_topic": "rows", "kafka_partition": 0},
		Offset:    map[string]any{"kafka_offset": 4},
	}}))
	c.must(c.SetState(ctx, x, rest.Running))
	c.await(x, `"lag":0`, `"records":2`)
}

func TestDeletedSinkKeepsItsStateUnlessItsGroupMoves(t *testing.T) {
	c, ctx := start(t), t.Context()
	c.await(c.put("Source", "count=6 topic.creation.default.partitions=1"), `"records":6`, `"lag":0`)
	c.await(c.put("Keeper", "topics=rows"), "at 0 with []")
	recreate := func(forget bool, meanwhile func(done func(error)), want string) {
		t.Helper()
		c.must(c.Delete(ctx, "", "Keeper", forget))
		if _, err := c.Get("", "Keeper"); !errors.Is(err, connect.ErrUnknown) {
			t.Fatalf("getting a deleted sink: %v", err)
		}
		c.must(broker.AwaitContext(ctx, meanwhile))
		c.await(c.put("Keeper", "topics=rows"), want)
	}
	nothing := func(done func(error)) { done(nil) }
	move := func(done func(error)) {
		moved := group.CommitTopic{
			Topic:      c.broker.Metadata.TopicOf("", "rows").ID,
			Name:       "rows",
			Partitions: []group.CommitPartition{{Offset: 4, Epoch: -1}},
		}
		c.broker.Groups.ResetOffsets(shard.NoClient, &group.Commit{
			Group:      "connect-Keeper",
			Generation: -1,
			Retention:  -1,
			Topics:     []group.CommitTopic{moved},
		}, done)
	}
	recreate(false, nothing, "at 0 with [intent]")
	recreate(false, move, "at 4 with []")
	recreate(false, nothing, "at 4 with [intent]")
	recreate(false, func(done func(error)) { c.broker.Groups.DeleteGroup(shard.NoClient, "connect-Keeper", done) }, "at 0 with []")
	recreate(false, move, "at 4 with []")
	recreate(true, nothing, "at 0 with []")
}

func TestSinkStopsAtAnOffsetFromBeforeARecovery(t *testing.T) {
	b, host := brokertest.RunningAlone(t)
	c, ctx := startOn(t, b), t.Context()
	c.await(c.put("Source", "count=1 topic.creation.default.partitions=1"), `"records":1`, `"lag":0`)
	x := c.put("Sink", "topics=rows")
	c.await(x, `"records":1`, `"lag":0`)
	c.must(c.SetState(ctx, x, rest.Stopped))
	c.must(brokertest.RecoverAlone(b, host, b.Metadata.TopicOf("", "rows").Partitions[0].Shard(), broker.Await))
	c.await(c.put("Source", "count=3"), `"records":3`, `"lag":0`)
	x = c.put("Sink", "topics=rows count=2")
	c.must(c.SetState(ctx, x, rest.Running))
	c.await(x, `"state":"FAILED"`, "the offset 2 of partition 0", "it continued at 1")
	c.await(c.put("Sink", "topics=rows count=1"), `"records":3`, `"lag":0`)
	c.await(c.put("Sink", "topics=rows count=2"), `"records":4`, `"lag":0`) // the offset is now of the new history
}

func TestS3SinksDoNotShareADirectory(t *testing.T) {
	c := start(t)
	put := func(name, setting, value, directory string) (connect.Stored, error) {
		return c.Put(t.Context(), &connect.Request{Owner: access.Principal{Loopback: true}, Name: name, Config: rest.Config{
			"connector.class": "S3Sink", "s3.bucket.name": "b", "flush.size": "1", "format.class": "io.confluent.connect.s3.format.json.JsonFormat",
			setting: value, "topics.dir": directory,
		}})
	}
	_, err := put("first", "topics", "orders,rows", "d")
	c.must(err)
	_, err = put("second", "topics", "orders", "/d/")
	if !errors.Is(err, connect.ErrInvalid) || !strings.Contains(err.Error(), `belongs to the connector "first"`) {
		t.Errorf("the same topic and directory give %v", err)
	}
	_, err = put("second", "topics", "orders", "other")
	c.must(err)
	late, err := put("late", "topics.regex", "r.*", "d") // it matches no topic yet
	c.must(err)
	c.put("Source", "count=1"+plainJSON)
	c.await(late.Connector, `"state":"FAILED"`, `for the topic \"rows\"`, `belongs to the connector \"first\"`)
}

func TestTransforms(t *testing.T) {
	c := start(t)
	settings := "count=1 transforms=key,mask,add,rename,drop,route predicates=gone predicates.gone.type=RecordIsTombstone" + plainJSON
	for s := range strings.FieldsSeq(`key.type=ValueToKey key.fields=n mask.type=MaskField$Value mask.fields=secret mask.replacement=***
		add.type=InsertField$Value add.topic.field=from rename.type=ReplaceField$Value rename.renames=n:id drop.type=Filter drop.predicate=gone
		route.type=RegexRouter route.regex=r(.*) route.replacement=c$1_new`) {
		settings += " transforms." + s
	}
	c.await(c.put("Source", settings), `"records":1`, `"lag":0`)
	if got := c.values("cows_new"); fmt.Sprint(got) != `[{"id":0,"secret":"***","from":"rows"}]` {
		t.Error(got)
	}
}

func TestSettingsAndSecrets(t *testing.T) {
	c := start(t)
	outside := filepath.Join(t.TempDir(), "other")
	c.must(os.WriteFile(outside, []byte("key=elsewhere"), 0o600))
	c.must(os.WriteFile(filepath.Join(c.secrets, "db"), []byte("key = hunter22\r\n"), 0o600))
	c.must(os.Symlink(outside, filepath.Join(c.secrets, "link")))
	t.Setenv("OTHER_SECRET", "elsewhere")
	for settings, want := range map[string]string{
		"cuont=1":                              "cuont: is not a setting",
		"count=x":                              "count: must be a whole number",
		"topic.creation.groups=a":              "topic.creation.a.include: is required",
		"password=${env:OTHER_SECRET}":         "connect.env-prefix",
		"password=${file:" + outside + ":key}": "not in the server's connect.secrets-dir",
		"password=${file:link:key}":            "in connect.secrets-dir",
		"transforms=a":                         "transforms.a.type: must be one of",
		"password=[hidden]":                    "give its value",
	} {
		if _, err := c.try("Source", settings); !errors.Is(err, connect.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", settings, err, want)
		}
	}
	stored, err := c.try("Source", "password=${file:db:key} producer.override.linger.ms=5")
	c.must(err)
	if masked := c.Masked(c.Describe(stored.Connector).Config); len(stored.Warnings) != 1 || masked["password"] != rest.Hidden {
		t.Errorf("the warnings are %q, and the masked settings %v", stored.Warnings, masked)
	}
	c.await(stored.Connector, `"healthy":false`, `"state":"RUNNING"`, `"problems":["refused [hidden]"]`)
	plain, err := c.try("Source", "password=hunter22")
	c.must(err)
	if c.StoresSecret(stored.Connector) || !c.StoresSecret(plain.Connector) {
		t.Error("a reference and a stored password are not told apart")
	}
}
