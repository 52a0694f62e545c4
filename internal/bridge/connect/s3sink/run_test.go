package s3sink

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/bucket"
	"github.com/polylog-mq/polylog/internal/testkit/sinktest"
)

// memory is a Bucket. before is called before each upload, and after afterwards; its error makes the upload seem to fail.
type memory struct {
	files, tags map[string]string
	before      func(bucket.Upload)
	after       func() error
	listings    int
}

func newMemory() *memory {
	return &memory{files: map[string]string{}, tags: map[string]string{}, before: func(bucket.Upload) {}, after: func() error { return nil }}
}

func (*memory) Check(context.Context, string) error                 { return nil }
func (m *memory) Tag(_ context.Context, key string) (string, error) { return m.tags[key], nil }

func (m *memory) List(_ context.Context, prefix string, each func(string)) error {
	m.listings++
	for _, key := range slices.Sorted(maps.Keys(m.files)) {
		if strings.HasPrefix(key, prefix) {
			each(key)
		}
	}
	return nil
}

func (m *memory) Upload(_ context.Context, u bucket.Upload) error {
	m.before(u)
	if _, exists := m.files[u.Key]; exists {
		return bucket.ErrExists
	}
	content, err := io.ReadAll(u.Content)
	m.files[u.Key], m.tags[u.Key] = string(content), u.Tag
	return errors.Join(err, m.after())
}

// connector takes settings of the form name=value, which replace a minimal configuration's.
func (m *memory) connector(t *testing.T, settings ...string) (plugin.Connector, error) {
	all := map[string]string{"s3.bucket.name": "b", "format.class": formatJSON, "flush.size": "3"}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		all[name] = value
	}
	return sinktest.Connector(t, ClassWith(func(*plugin.Config, *plugin.Host) (Bucket, error) { return m, nil }), all)
}

func (m *memory) run(t *testing.T, task *sinktest.Task, settings ...string) error {
	t.Helper()
	c, err := m.connector(t, settings...)
	if err != nil {
		t.Fatal(err)
	}
	err = task.Run(t.Context(), c)
	if left, _ := os.ReadDir(c.(*connector).spoolDir); len(left) > 0 {
		t.Errorf("%d temporary files are left", len(left))
	}
	return err
}

// event returns a record without a schema, with the fields n and kind.
func event(n int, kind string) plugin.Record {
	fields := []data.Value{data.String("n"), data.Int(int64(n)), data.String("kind"), data.String(kind)}
	return plugin.Record{Timestamp: int64(n) * 25 * time.Minute.Milliseconds(), Value: data.Datum{Value: data.Map(fields)}}
}

func TestFileNames(t *testing.T) {
	const everyMinute = "rotate.schedule.interval.ms=60000"
	for _, c := range []struct {
		settings []string
		// want has each file with its number of records.
		want string
	}{
		{nil, "topics/t/partition=0/t+0+0000000000.json:3"},
		{[]string{everyMinute}, "topics/t/partition=0/t+0+0000000000.json:3 topics/t/partition=0/t+0+0000000003.json:2"},
		{[]string{"flush.size=5", "topics.dir=/", "file.delim=-", "filename.offset.zero.pad.width=0"}, "t/partition=0/t-0-0.json:5"},
		{
			[]string{"partitioner.class=" + byField, "partition.field.name=kind"},
			"topics/t/kind=..%2Fé/t+0+0000000001.json:2 topics/t/kind=a/t+0+0000000000.json:3",
		},
		{[]string{"partitioner.class=" + byHour, "flush.size=9"}, "topics/t/year=2026/month=03/day=09/hour=10/t+0+0000000000.json:5"},
		{[]string{"partitioner.class=" + byDay, "flush.size=5", "timezone=Pacific/Kiritimati"}, "topics/t/year=2026/month=03/day=10/t+0+0000000000.json:5"},
		{
			[]string{
				"partitioner.class=" + byTime, "partition.duration.ms=3600000",
				"path.format='at'=yy-M-d/HHmm", "timestamp.extractor=Record", "flush.size=9", everyMinute,
			},
			"topics/t/at=70-1-1/0000/t+0+0000000000.json:3 topics/t/at=70-1-1/0100/t+0+0000000003.json:2",
		},
		{
			[]string{"timestamp.extractor=RecordField", "timestamp.field=n", "rotate.interval.ms=2"},
			"topics/t/partition=0/t+0+0000000000.json:2 topics/t/partition=0/t+0+0000000002.json:2",
		},
	} {
		m, task := newMemory(), sinktest.NewTask(1)
		task.Patience = 2 * time.Minute
		for n := range 5 {
			task.Add(0, event(n, []string{"a", "../é"}[n%2]))
		}
		if err := m.run(t, task, c.settings...); err != nil {
			t.Fatal(err)
		}
		var got []string
		records := 0
		for _, key := range slices.Sorted(maps.Keys(m.files)) {
			lines := strings.Count(m.files[key], "\n")
			got, records = append(got, fmt.Sprintf("%s:%d", key, lines)), records+lines
		}
		if strings.Join(got, " ") != c.want || task.Committed[0].Offset != int64(records) {
			t.Errorf("%v: files %v and position %d, want %s", c.settings, got, task.Committed[0].Offset, c.want)
		}
	}
}

func TestFilesCloseAfterTheClockWentBack(t *testing.T) {
	m, task := newMemory(), sinktest.NewTask(2)
	for n, input := range []int{0, 1, 1, 1} {
		task.Add(input, event(n, "a"))
	}
	task.Patience = 2 * time.Minute
	m.after = func() error { // first for partition 1, while the file of partition 0 is open
		task.Time = task.Time.Add(-time.Hour)
		return nil
	}
	if err := m.run(t, task, "rotate.schedule.interval.ms=60000"); err != nil || len(m.files) != 2 {
		t.Fatalf("%v, with the files %v", err, m.files)
	}
}

// TestEachRecordOnce ends runs after random uploads, and changes the clock and the settings between them.
func TestEachRecordOnce(t *testing.T) {
	layouts := [][]string{
		{"partitioner.class=" + byField, "partition.field.name=kind"},
		{"partitioner.class=" + byHour},
		{"topics.dir=other"},
	}
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		m, task := newMemory(), sinktest.NewTask(2)
		m.after = func() error { return []error{nil, nil, errors.New("no answer")}[random.IntN(3)] }
		task.Patience = 2 * time.Second
		const total = 200
		for n, err := 0, error(nil); n < total || err != nil; {
			for end := min(n+random.IntN(20), total); n < end; n++ {
				task.Add(random.IntN(2), event(n, string(rune('a'+random.IntN(4)))))
			}
			task.Time = task.Time.Add(time.Duration(random.IntN(90)) * time.Minute)
			task.Revision += random.Uint64N(2)
			settings := append([]string{"rotate.schedule.interval.ms=1000", fmt.Sprint("flush.size=", 1+random.IntN(9))},
				layouts[random.IntN(len(layouts))]...)
			err = m.run(t, task, settings...)
			if err != nil && !plugin.IsTemporary(err) {
				t.Fatal(err)
			}
		}
		all := strings.Join(slices.Collect(maps.Values(m.files)), "")
		for n := range total {
			if count := strings.Count(all, fmt.Sprintf(`{"n":%d,`, n)); count != 1 {
				t.Fatalf("seed %d: record %d is stored %d times", seed, n, count)
			}
		}
	}
}

func TestCompactionAfterUpload(t *testing.T) {
	m, task := newMemory(), sinktest.NewTask(1)
	for n := range 3 {
		task.Add(0, event(n, "a"))
	}
	m.after = func() error { return errors.New("no answer") }
	if err := m.run(t, task); !plugin.IsTemporary(err) {
		t.Fatal(err)
	}
	before := maps.Clone(m.files)
	task.Records[0], task.Problems = task.Records[0][1:], nil
	if err := m.run(t, task); err != nil || !maps.Equal(m.files, before) || task.Committed[0].Offset != 3 {
		t.Fatalf("files %v and position %d after compaction: %v", m.files, task.Committed[0].Offset, err)
	}
}

func TestRecordsThatDoNotFit(t *testing.T) {
	m, task := newMemory(), sinktest.NewTask(1)
	task.Add(0, plugin.Record{})
	task.Add(0, plugin.Record{Value: data.Datum{Value: data.String("no fields")}})
	task.Add(0, event(2, strings.Repeat("x", maxKeyBytes)))
	task.Add(0, event(3, "a"))
	task.Add(0, plugin.Record{})
	if err := m.run(t, task, "partitioner.class="+byField, "partition.field.name=kind", "flush.size=1"); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(task.Rejected[0], []int64{0, 1, 2, 4}) || len(m.files) != 1 || task.Committed[0].Offset != 5 {
		t.Fatalf("rejected %v, files %v, position %d", task.Rejected, m.files, task.Committed[0].Offset)
	}
}

func TestManyDirectories(t *testing.T) {
	m, task := newMemory(), sinktest.NewTask(1)
	task.Committed[0].Offset, task.Records[0] = 1<<62, []plugin.SinkRecord{{Raw: record.Record{Offset: 1<<62 - 1}}}
	for n := range maxBatchFiles + 1 {
		task.Add(0, event(n, fmt.Sprint(n)))
	}
	task.Committed[0].State, _ = json.Marshal(state{Checked: make(checked, 8*maxChecked)})
	m.after = func() error {
		if size := len(task.Committed[0].State); size > 32<<10 {
			t.Errorf("an intent has %d bytes", size)
		}
		return nil
	}
	err := m.run(t, task, "partitioner.class="+byField, "partition.field.name=kind",
		"topics.dir="+strings.Repeat("x", 900), "file.delim="+strings.Repeat("<", 30))
	if err != nil || len(m.files) != maxBatchFiles {
		t.Fatalf("%d files: %v", len(m.files), err)
	}
}

// TestLargeFile passes through the disk, before and after compression.
func TestLargeFile(t *testing.T) {
	m, task := newMemory(), sinktest.NewTask(1)
	var want []byte
	random := rand.NewChaCha8([32]byte{})
	for range 10 {
		value := make([]byte, maxBufferedBytes/4)
		random.Read(value)
		task.Add(0, plugin.Record{Value: data.Datum{Value: data.Bytes(value)}})
		want = append(append(want, value...), 1)
	}
	if err := m.run(t, task, "flush.size=10", "format.class="+formatBytes,
		`format.bytearray.separator=\u0001`, "s3.compression.type=gzip"); err != nil {
		t.Fatal(err)
	}
	unzipped, err := gzip.NewReader(strings.NewReader(m.files["topics/t/partition=0/t+0+0000000000.bin.gz"]))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(unzipped); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("read %d of %d bytes: %v", len(got), len(want), err)
	}
}

func TestOpenFilesMoveToDiskWhileMemoryIsScarce(t *testing.T) {
	for _, scarce := range []bool{false, true} {
		m, task := newMemory(), sinktest.NewTask(1)
		task.Scarce = scarce
		for n := range 3 {
			task.Add(0, event(n, strings.Repeat("x", unreservedBytes)))
		}
		c, _ := m.connector(t)
		m.after = func() error {
			if spooled, _ := os.ReadDir(c.(*connector).spoolDir); (len(spooled) > 0) != scarce {
				t.Errorf("scarce %v: %d files are on disk", scarce, len(spooled))
			}
			return nil
		}
		if err := task.Run(t.Context(), c); err != nil || strings.Count(m.files["topics/t/partition=0/t+0+0000000000.json"], "\n") != 3 {
			t.Fatal(err, len(m.files))
		}
	}
}

func TestNewSchemaBeginsParquetFile(t *testing.T) {
	m, task := newMemory(), sinktest.NewTask(1)
	for _, name := range []string{"a", "a", "b", "b", "b"} {
		schema := &data.Schema{Type: data.TypeStruct, Fields: []data.Field{{Name: name, Schema: &data.Schema{Type: data.TypeInt64}}}}
		task.Add(0, plugin.Record{Value: data.Datum{Schema: schema, Value: data.Struct([]data.Value{data.Int(1)})}})
	}
	if err := m.run(t, task, "format.class="+formatParquet); err != nil {
		t.Fatal(err)
	}
	if len(task.Encoded) != 2 || task.Encoded[0] <= compressorBytes {
		t.Errorf("the encoders have reserved %v bytes", task.Encoded)
	}
	want := []string{"topics/t/partition=0/t+0+0000000000.snappy.parquet", "topics/t/partition=0/t+0+0000000002.snappy.parquet"}
	if got := slices.Sorted(maps.Keys(m.files)); !slices.Equal(got, want) {
		t.Fatal(got)
	}
}

func TestRefusedSettings(t *testing.T) {
	for _, settings := range [][]string{
		{"format.class=com.example.OrcFormat"},
		{"topics.dir=a/../b"},
		{"file.delim=1"},
		{"timezone=Mars", "partitioner.class=" + byDay},
		{"store.kafka.keys=true"},
		{"partition.field.name=", "partitioner.class=" + byField},
		{"path.format=MMM", "partitioner.class=" + byTime, "partition.duration.ms=1"},
		{"path.format='open", "partitioner.class=" + byTime, "partition.duration.ms=1"},
		{"partition.duration.ms=0", "partitioner.class=" + byTime, "path.format=HH"},
	} {
		name, _, _ := strings.Cut(settings[0], "=")
		if _, err := newMemory().connector(t, settings...); err == nil || !strings.HasPrefix(err.Error(), name+": ") {
			t.Errorf("%v: %v", settings, err)
		}
	}
}

func FuzzPattern(f *testing.F) {
	f.Add("'year'=YYYY/''x-ww/é")
	f.Fuzz(func(t *testing.T, text string) {
		if p, err := parsePattern(text); err == nil && len(p.append(nil, time.Time{})) > 4*len(text) {
			t.Fatal("the directory is longer than its pattern allows")
		}
	})
}
