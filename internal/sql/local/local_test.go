package local

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/testkit/script"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func execute(t testing.TB, s *Sandbox, text string) Result {
	t.Helper()
	results, err := s.Execute(text)
	check(t, err)
	return results[len(results)-1]
}

// numbers returns a sandbox with the stream NUMBERS, whose one partition has the values 0 to n-1.
func numbers(t *testing.T, tuning Tuning, n int) *Sandbox {
	s := newTestSandbox(tuning)
	execute(t, s, "CREATE STREAM numbers (n INT) WITH (kafka_topic='numbers', value_format='JSON', partitions=1);")
	check(t, s.Produce("numbers", 0, numberRecords(n)...))
	return s
}

func numberRecords(n int) (records []record.Record) {
	for i := range n {
		records = append(records, record.Record{Timestamp: int64(i), Value: fmt.Appendf(nil, `{"n":%d}`, i)})
	}
	return records
}

// startQuery starts a client's query whose first column is a number, which it appends to got.
func startQuery(t *testing.T, s *Sandbox, topics Topics, text string, got *[]int64) *Query {
	statement, err := syntax.Parse(text)
	check(t, err)
	planned, err := plan.Statement(statement, text, s, s.Properties)
	check(t, err)
	options := s.options()
	options.Topics, options.Send = topics, func(row exec.Row) { *got = append(*got, row.Values[0].Int) }
	q, err := NewQuery(planned.Plan, options)
	check(t, err)
	t.Cleanup(q.Close)
	return q
}

func drain(t *testing.T, q *Query) Status {
	for {
		status, err := q.Step(testNow)
		check(t, err)
		if !status.More {
			return status
		}
	}
}

func TestHistoryEndsAtTheOffsetsOfItsStart(t *testing.T) {
	s := numbers(t, Tuning{}, 2)
	var history, push []int64
	h := startQuery(t, s, s.topics, "SELECT n FROM numbers;", &history)
	p := startQuery(t, s, s.topics, "SELECT n FROM numbers EMIT CHANGES;", &push)
	check(t, s.Produce("numbers", 0, numberRecords(1)...))
	if !drain(t, h).Done || drain(t, p).Done || len(history) != 2 || len(push) != 3 {
		t.Errorf("history %v, push %v", history, push)
	}
}

func TestPushQueryReadsNewPartitions(t *testing.T) {
	s := numbers(t, Tuning{}, 2)
	var got []int64
	q := startQuery(t, s, s.topics, "SELECT COUNT(*) FROM numbers GROUP BY n % 1 EMIT CHANGES;", &got)
	drain(t, q)
	check(t, s.CreateTopic(plan.Topic{Name: "numbers", Partitions: 2}))
	check(t, s.Produce("numbers", 1, numberRecords(1)...))
	drain(t, q)
	if !slices.Equal(got, []int64{1, 2, 3}) {
		t.Errorf("counts %v", got)
	}
}

// coldTopics answers reads with "not yet" while cold is set.
type coldTopics struct {
	Topics
	cold bool
}

func (c *coldTopics) Read(topic string, partition int, from record.Offset, maxBytes int, visit func([]byte) bool) (record.Offset, error) {
	if c.cold {
		return 0, exec.ErrNotYet
	}
	return c.Topics.Read(topic, partition, from, maxBytes, visit)
}

func TestNotYetIsNotTheEnd(t *testing.T) {
	s := numbers(t, Tuning{}, 3)
	topics := &coldTopics{Topics: s.topics, cold: true}
	var got []int64
	q := startQuery(t, s, topics, "SELECT n FROM numbers ORDER BY n DESC;", &got)
	if status := drain(t, q); status.Done || status.WakeAt == exec.Never || len(got) > 0 {
		t.Fatalf("%+v, rows %v", status, got)
	}
	topics.cold = false
	if status := drain(t, q); !status.Done || !slices.Equal(got, []int64{2, 1, 0}) {
		t.Errorf("%+v, rows %v", status, got)
	}
}

// A batch may be compressed, longer than a batch of rows, malformed, or removed before it is read.
func TestBatchesOfASource(t *testing.T) {
	s := numbers(t, Tuning{}, 5)
	var got []int64
	q := startQuery(t, s, s.topics, "SELECT n FROM numbers EMIT CHANGES;", &got)
	l := s.topics["numbers"].partitions[0]
	for _, codec := range []record.Codec{record.Zstd, record.None, record.Gzip, record.None} {
		var b record.Builder
		b.Reset(record.Template(codec))
		for _, r := range numberRecords(2500) {
			b.Add(r)
		}
		check(t, l.append(&b))
	}
	l.trim(3)
	plain, gzipped := l.batches[2].data, l.batches[3].data
	plain[strings.Index(string(plain), `{"n":2000}`)-1] = 0x7f // the value's length
	gzipped[record.HeaderSize] ^= 0xff
	drain(t, q)
	counters := q.Counters()
	if want := 2 + 2500 + 2000 + 2500; len(got) != want || counters[exec.Removed] != 3 || counters[exec.Undecodable] != 2 {
		t.Errorf("%d rows, want %d; counters %v", len(got), want, counters)
	}
}

func TestMemoryShare(t *testing.T) {
	s := numbers(t, Tuning{MemoryBytes: 1 << 20}, 20_000)
	for _, text := range []string{"SELECT n FROM numbers ORDER BY n DESC;", "SELECT DISTINCT n FROM numbers;"} {
		if _, err := s.Execute(text); !errors.Is(err, store.ErrMemory) || !strings.Contains(err.Error(), "sql.memory") {
			t.Errorf("%s: %v", text, err)
		}
	}
	if got := formatRows(execute(t, s, "SELECT n FROM numbers ORDER BY n DESC LIMIT 2;")); !slices.Equal(got, []string{"19999", "19998"}) {
		t.Errorf("the top rows are %v", got)
	}
	if used := s.memory.Used(); used != 0 {
		t.Errorf("%d bytes are still in use", used)
	}
}

// However much a batch of records grows, commits stay small, and each row and failure counts once.
func TestCommitsAreBounded(t *testing.T) {
	s := numbers(t, Tuning{}, 300)
	id := execute(t, s, `CREATE STREAM wide AS SELECT EXPLODE(GENERATE_SERIES(1, 100)) AS i, LPAD('', 300, 'x') AS pad, 1 / (n % 3) AS q FROM numbers;`).QueryID
	check(t, s.Flush())
	for _, b := range s.topics["WIDE"].partitions[0].batches {
		if len(b.data) > 3<<20 {
			t.Errorf("a commit has %d bytes", len(b.data))
		}
	}
	counters, err := s.Counters(id)
	check(t, err)
	if counters[exec.RecordsIn] != 300 || counters[exec.RecordsOut] != 30_000 || counters[exec.ExpressionFailed] != 10_000 {
		t.Errorf("counters %v", counters)
	}
}

// A backfill of joins must give what processing in the order of time gives, even if one key has most
// rows, many timestamps are equal, and inboxes hold one commit.
func TestSkewedBackfillOfJoins(t *testing.T) {
	for seed := range uint64(40) {
		tuning := tunings[seed%uint64(len(tunings))]
		tuning.Seed = seed
		s, random := newTestSandbox(tuning), rand.New(rand.NewPCG(seed, 1))
		execute(t, s, `
			CREATE STREAM s (id STRING KEY, a STRING, b STRING) WITH (kafka_topic='s', value_format='JSON', partitions=3);
			CREATE TABLE a (id STRING PRIMARY KEY, v INT) WITH (kafka_topic='a', value_format='JSON', partitions=2);
			CREATE TABLE b (id STRING PRIMARY KEY, v INT) WITH (kafka_topic='b', value_format='JSON', partitions=4);
			CREATE STREAM j WITH (value_format='DELIMITED') AS SELECT s.b, s.id, a.v AS av, b.v AS bv FROM s
				LEFT JOIN a ON s.a = a.id LEFT JOIN b ON s.b = b.id;`)
		key := func() string { return fmt.Sprint("k", max(0, random.IntN(12)-8)) }
		current := map[string]string{}
		var want, got []string
		for time := range int64(40) {
			for _, table := range []string{"a", "b"}[:random.IntN(3)] {
				k := key()
				current[table+k] = fmt.Sprint(time)
				check(t, s.Produce(table, AnyPartition, record.Record{Timestamp: time, Key: []byte(k), Value: fmt.Appendf(nil, `{"v":%d}`, time)}))
			}
			for range random.IntN(8) {
				id, a, b := fmt.Sprint("s", len(want)), key(), key()
				want = append(want, id+","+current["a"+a]+","+current["b"+b])
				check(t, s.Produce("s", AnyPartition, record.Record{
					Timestamp: time,
					Key:       []byte(id),
					Value:     fmt.Appendf(nil, `{"a":%q,"b":%q}`, a, b),
				}))
			}
		}
		check(t, s.Flush())
		for p := range s.topics["J"].partitions {
			records, err := s.Records("J", p, 0)
			check(t, err)
			for _, r := range records {
				got = append(got, string(r.Value))
			}
		}
		slices.Sort(got)
		slices.Sort(want)
		if !slices.Equal(got, want) {
			t.Fatalf("%+v:\n got %v\nwant %v", tuning, got, want)
		}
	}
}

// One row with large values gets NULLs from the limit on, and the rows around it lose nothing.
func TestLargeValues(t *testing.T) {
	s := numbers(t, Tuning{}, 40)
	columns := strings.Repeat(", LEN(LPAD('', CASE WHEN n = 30 THEN 8000000 ELSE n END, '"+strings.Repeat("x", 1000)+"'))", 12)
	rows := execute(t, s, "SELECT n"+columns+" FROM numbers;").Rows
	for n, row := range rows {
		if first, last := row.Values[1], row.Values[12]; first.Null || last.Null != (n == 30) {
			t.Errorf("row %d has %v and %v", n, first, last)
		}
	}
	if len(rows) != 40 {
		t.Errorf("%d rows", len(rows))
	}
}

func TestHistoryOverManyPartitions(t *testing.T) {
	s := numbers(t, Tuning{}, 0)
	check(t, s.CreateTopic(plan.Topic{Name: "numbers", Partitions: 3 * activeSources}))
	for p := range 2 * activeSources {
		check(t, s.Produce("numbers", p+activeSources, numberRecords(3)...))
	}
	if got := execute(t, s, "SELECT COUNT(*) FROM numbers;").Rows; len(got) != 1 || got[0].Values[0].Int != 6*activeSources {
		t.Errorf("the count is %v", got)
	}
	if got := execute(t, s, "SELECT n FROM numbers;").Rows; len(got) != 6*activeSources {
		t.Errorf("%d rows", len(got))
	}
}

// A mark follows rows at once. Alone, it waits 100 ms after the one before, unless a FLUSH waits.
func TestMarksAreSpaced(t *testing.T) {
	s := numbers(t, Tuning{}, 0)
	s.Properties["polylog.idle.ms"] = "5000"
	execute(t, s, "CREATE TABLE o AS SELECT n, COUNT(*) AS c FROM numbers WHERE n > 0 GROUP BY n;")
	sender := s.queries[0].stages[0][0]
	for i, c := range []struct {
		after    int64
		value    string
		flushing bool
		records  record.Offset
		wakeIn   int64
	}{
		{0, `{"n":1}`, false, 2, 5000},
		{10, `{"n":1}`, false, 2, 5000},
		{10, `{"n":0}`, false, 0, 90},
		{90, "", false, 1, 4900},
		{200, "", false, 0, 4700},
		{0, `{"n":0}`, false, 1, 4700},
		{1, `{"n":0}`, true, 1, 4699},
	} {
		s.Now += c.after
		if c.value != "" {
			check(t, s.Produce("numbers", 0, record.Record{Value: []byte(c.value)}))
		}
		before := sender.outputs[0].end
		sender.task.SetFlushing(c.flushing)
		status, err := sender.step(s.Now)
		check(t, errors.Join(err, sender.commit()))
		if got := sender.outputs[0].end - before; got != c.records || status.WakeAt-s.Now != c.wakeIn {
			t.Errorf("step %d sent %d records and wakes in %d ms, want %d and %d", i, got, status.WakeAt-s.Now, c.records, c.wakeIn)
		}
	}
}

// FuzzSourceBatch feeds a query what a producer may store: any records behind a valid header.
func FuzzSourceBatch(f *testing.F) {
	var b record.Builder
	for _, r := range numberRecords(3) {
		r.Headers.Add("content-type", nil)
		b.Add(r)
	}
	batch, err := b.Batch()
	check(f, err)
	f.Add(batch[record.HeaderSize:], uint16(3))
	f.Add(batch[record.HeaderSize:], uint16(2000))
	f.Add([]byte{0xff, 0xff}, uint16(1))
	f.Fuzz(func(t *testing.T, body []byte, count uint16) {
		s := numbers(t, Tuning{}, int(count)+1)
		stored := &s.topics["numbers"].partitions[0].batches[0]
		stored.data = append(stored.data[:record.HeaderSize], body...)
		execute(t, s, "SELECT n FROM numbers;")
	})
}

func TestExchangeFormat(t *testing.T) {
	s := newTestSandbox(Tuning{})
	delete(s.Properties, "cache.max.bytes.buffering")
	execute(t, s, `
		CREATE TABLE people (id STRING PRIMARY KEY, city STRING) WITH (kafka_topic='people', value_format='JSON', partitions=1);
		CREATE TABLE cities AS SELECT city, COUNT(*) AS n FROM people GROUP BY city;`)
	check(t, s.Produce("people", 0, parseRecord(`a | {"city":"x"} | 1000`),
		parseRecord(`a | {"city":"y"} | 900`), parseRecord(`a | {"city":"y"} | 1001`)))
	source, sender, receiver := s.queries[0].stages[0][0], s.queries[0].stages[1][0], s.queries[0].stages[2][0]
	for _, w := range []*worker{source, sender} {
		_, err := s.turn(w)
		check(t, err)
	}
	text := "```\n"
	check(t, record.Records(receiver.inputs[0].partition.(*memoryLog).batches[0].data, func(r record.Record) error {
		text += fmt.Sprintf("timestamp %4d   key %-5s   value % x\n", r.Timestamp, fmt.Sprintf("% x", r.Key), r.Value)
		return nil
	}))
	check(t, s.Flush())
	text += fmt.Sprintf("\nthe source's position      % x\nthe aggregate's position   % x\n```\n", source.position, receiver.position)
	script.Section(t, "../../../docs/format/sql-exchange.md", "example", text)
}

// BenchmarkQueries measures one record of 240 bytes, from the source's batch to the sink's.
func BenchmarkQueries(b *testing.B) {
	const records = 100_000
	for _, q := range [][2]string{
		{"project", "CREATE STREAM o AS SELECT auction, bidder, price * 908 / 1000 AS price, dateTime, extra FROM bids;"},
		{"filter", "CREATE STREAM o AS SELECT auction, price FROM bids WHERE auction % 2 = 0;"},
		{"aggregate", "CREATE TABLE o AS SELECT auction, COUNT(*) AS n, SUM(price) AS total, MAX(price) AS best FROM bids GROUP BY auction;"},
	} {
		b.Run(q[0], func(b *testing.B) {
			s := NewSandbox(testNow, Tuning{Tasks: 4})
			execute(b, s, `CREATE STREAM bids (auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, dateTime BIGINT, extra STRING)
				WITH (kafka_topic='bids', value_format='JSON', partitions=1);`+q[1])
			var builder record.Builder
			for i := range records {
				builder.Add(record.Record{Timestamp: testNow, Value: fmt.Appendf(nil,
					`{"auction":%d,"bidder":%d,"price":%d,"channel":"channel-%04d","url":"https://shop.example/abc/def/item.htm?query=1&id=%d","dateTime":%d,"extra":%q}`,
					1000+i*7919%records, 1000+i, 100*i, i, i, testNow+i, strings.Repeat("x", 70))})
			}
			batch, err := builder.Batch()
			check(b, err)
			in, out := s.topics["bids"].partitions[0], s.topics["O"].partitions[0]
			b.ReportAllocs()
			b.ResetTimer()
			for range (b.N + records - 1) / records {
				record.SetBaseOffset(batch, in.end)
				in.end += records
				in.batches = []storedBatch{{data: batch, next: in.end}}
				check(b, s.Flush())
				out.trim(out.end)
			}
		})
	}
}
