package exec

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/connect/feed"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// fedTask is the task of a captured table (id INT, body STRING), with its Env and its feed.
type fedTask struct {
	Env
	t        *testing.T
	state    *store.State
	position []byte
	feed     feedInput
	written  []string
}

// feedInput shows one record at a time, so that a task is opened again after each.
type feedInput struct {
	Input
	records []record.Record
	next    int
}

func (in *feedInput) Peek(int) ([]record.Record, error) {
	return in.records[in.next:min(in.next+1, len(in.records))], nil
}
func (in *feedInput) Advance(n int)                { in.next += n }
func (in *feedInput) Next() record.Offset          { return record.Offset(in.next) }
func (in *feedInput) HighWatermark() record.Offset { return record.Offset(len(in.records)) }

func (f *fedTask) Input(int) Input                  { return &f.feed }
func (*fedTask) Check(Target, *record.Record) error { return nil }
func (*fedTask) Full() bool                         { return false }

func (f *fedTask) Emit(_ Target, r *record.Record) error {
	f.written = append(f.written, fmt.Sprintf("%s=%s", r.Key, strings.NewReplacer(`{"BODY":"`, "", `"}`, "").Replace(string(r.Value))))
	return nil
}

// fedRecord reads "begin REVISION", "fail REVISION", "end", "truncate", or "OLD>NEW:BODY", in which the body "~" is unchanged.
func fedRecord(text string) *feed.Record {
	r := &feed.Record{Kind: feed.Change, Reason: "it is gone", Table: &feed.Table{
		Columns: []feed.Column{{Name: "body", Class: feed.Text}, {Name: "id", Class: feed.BigInt}}, Key: []int{1},
	}}
	word, revision, _ := strings.Cut(text, " ")
	if kind := map[string]feed.Kind{"begin": feed.Begin, "fail": feed.Failure, "end": feed.End, "truncate": feed.Truncate}[word]; kind != 0 {
		r.Kind = kind
		_, _ = fmt.Sscan(revision, &r.Revision)
		return r
	}
	before, after, _ := strings.Cut(text, ">")
	if before != "" {
		r.Old = []feed.Cell{{}, {Text: []byte(before)}}
	}
	if id, body, found := strings.Cut(after, ":"); found {
		r.New = []feed.Cell{{Text: []byte(body), Unchanged: body == "~"}, {Text: []byte(id)}}
	}
	return r
}

// read adds records to the feed, and runs the task at a revision. It checks the records that this writes, and returns the task's error.
func (f *fedTask) read(revision uint64, records, want string) error {
	f.t.Helper()
	for text := range strings.SplitSeq(records, ", ") {
		f.feed.records = append(f.feed.records, record.Record{Timestamp: 1, Value: fedRecord(text).Append(nil)})
	}
	columns := []types.Field{{Name: "ID", Type: types.IntType}, {Name: "BODY", Type: types.StringType}}
	p := &plan.Plan{
		Version: plan.Version, Mode: plan.Persistent, Stages: []*plan.Stage{{Capture: &plan.Capture{}, Columns: columns}},
		Sink: &plan.Sink{Table: true, Layout: plan.Layout{
			KeyFormat: format.Spec{Name: format.JSON, Key: true, Unwrapped: true}, KeyColumns: columns[:1],
			ValueFormat: format.Spec{Name: format.JSON}, ValueColumns: columns[1:],
		}},
	}
	f.written = nil
	for status := (Status{More: true}); status.More; {
		task, err := New(Config{Plan: p, State: f.state, SinkPartitions: 1, Revision: revision}, f, f.position)
		if err == nil {
			status, err = task.Step(1)
		}
		if err != nil {
			return err
		}
		if err := task.Commit(); err != nil {
			return err
		}
		f.position = task.AppendPosition(nil)
	}
	if got := strings.Join(f.written, " "); got != want {
		f.t.Errorf("%s: wrote %q, want %q", records, got, want)
	}
	return nil
}

func TestFeed(t *testing.T) {
	f := &fedTask{t: t, state: store.New(store.NewMemory(16 << 20))}
	for _, step := range []struct {
		revision, complete uint64
		records, want      string
	}{
		{1, 0, "begin 1, >1:a, >2:b, >3:c", "1=a 2=b 3=c"},
		{1, 1, "end, 1>4:~, >4:~, >2:d, 3>, 3>", "1= 4=a 2=d 3="},
		{1, 1, "begin 1, >5:e", "5=e"},                     // an interrupted snapshot deletes nothing
		{1, 1, "begin 1, >4:a, end", "2= 5="},              // and keeps nothing alive
		{2, 1, ">9:x, fail 1, begin 1, end, truncate", ""}, // for an earlier revision
		{2, 2, "begin 2, >4:a, >6:f, end, truncate, >6:f", "6=f 4= 6= 6=f"},
		{2, 2, "begin 3, >7:g", ""}, // the task's node is behind
		{3, 3, "end", "7=g 6="},
	} {
		if err := f.read(step.revision, step.records, step.want); err != nil {
			t.Fatalf("%s: %v", step.records, err)
		}
		if got := CapturedRevision(f.position); got != step.complete {
			t.Errorf("%s: the revision %d is complete, want %d", step.records, got, step.complete)
		}
	}
	if err := f.read(3, ">8:~", ""); !errors.Is(err, ErrMissingRow) {
		t.Errorf("an unchanged value of an unknown row: %v", err)
	}
	if err := f.read(4, "begin 4, >3000000000:h", ""); !strings.Contains(fmt.Sprint(err), "CREATE OR REPLACE") {
		t.Errorf("a key that does not fit: %v", err)
	}
	if err := f.read(5, "fail 5", ""); !strings.Contains(fmt.Sprint(err), "it is gone") {
		t.Errorf("a failure of the source: %v", err)
	}
}

func TestCapturedValuesAreExact(t *testing.T) {
	const misfit = "does not fit"
	for _, c := range []struct {
		class      feed.Class
		to         *types.Type
		text, want string
	}{
		{feed.Float, types.IntType, "1e+03", "1000"},
		{feed.Numeric, types.BigIntType, "-5.00", "-5"},
		{feed.Numeric, types.BigIntType, "9223372036854775808", misfit},
		{feed.BigInt, types.IntType, "2147483648", misfit},
		{feed.Float, types.IntType, "0.5", misfit},
		{feed.Numeric, types.IntType, "NaN", misfit},
		{feed.Float, types.DecimalOf(4, 2), "1.5", "1.50"},
		{feed.Float, types.DecimalOf(4, 2), "1.505", misfit},
		{feed.Numeric, types.DecimalOf(4, 2), "100", misfit},
		{feed.Float, types.DoubleType, "-Infinity", `"-Infinity"`},
		{feed.Numeric, types.DoubleType, "0.1000000000000000000", "0.1"},
		{feed.BigInt, types.DoubleType, "9007199254740993", misfit},
		{feed.Timestamp, types.TimestampType, "2020-01-02 03:04:05.678999+00", `"2020-01-02T03:04:05.678"`},
		{feed.Timestamp, types.TimestampType, "infinity", misfit},
		{feed.Timestamp, types.StringType, "infinity", `"infinity"`},
		{feed.Timestamp, types.DateType, "2020-01-02 00:00:00", `"2020-01-02"`},
		{feed.Timestamp, types.DateType, "2020-01-02 00:00:01", misfit},
		{feed.Date, types.TimestampType, "2020-01-02", `"2020-01-02T00:00:00.000"`},
		{feed.Time, types.TimeType, "24:00:00", misfit},
		{feed.Bytes, types.BytesType, `\x`, `""`},
		{feed.Int, types.ArrayOf(types.IntType), "{1,NULL}", "[1,null]"},
		{feed.Text, types.ArrayOf(types.StringType), `{"","NULL"}`, `["","NULL"]`},
		{feed.Int, types.ArrayOf(types.IntType), "{{1},{2}}", misfit},
		{feed.Int, types.ArrayOf(types.IntType), "[0:0]={1}", misfit},
	} {
		column, got := newCapturedColumn(0, &feed.Column{Class: c.class}, c.to, false), misfit
		if v, err := column.read([]feed.Cell{{Text: []byte(c.text)}}, new(types.Arena)); err == nil {
			got = string(format.AppendJSON(nil, c.to, v))
		}
		if got != c.want {
			t.Errorf("%s as %s: got %s, want %s", c.text, c.to, got, c.want)
		}
	}
}
