package sqlscript

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/local"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// Outcome is the result of a test.
type Outcome struct {
	// Err is nil if the test has passed.
	Err error
	// Unchecked describes the records that queries wrote and that no ASSERT has checked. It has one
	// entry, of several lines, for each stream or table. It is empty if a statement has failed.
	Unchecked []string
	// Notes has the statements' warnings, the processing log, and an expected failure.
	Notes []string
}

// Run runs the test with a clock that stands still at now.
func (t *Test) Run(now time.Time) Outcome {
	r := &testRun{sandbox: local.NewSandbox(now.UnixMilli(), local.Tuning{}), topics: map[string]*topicReader{}}
	r.sandbox.Properties["cache.max.bytes.buffering"], r.sandbox.Properties["polylog.idle.ms"] = "0", "0"
	o := Outcome{Err: r.statements(t.script, t.statements)}
	if o.Err == nil {
		o.Unchecked = r.unchecked()
	}
	for _, p := range r.sandbox.Problems {
		r.notes = append(r.notes, fmt.Sprintf("processing log: %v", &p))
	}
	o.Notes = slices.Compact(r.notes)
	switch failure, failed := errors.AsType[*Error](o.Err); {
	case t.expectation == nil:
	case !failed:
		o.Err = t.script.Locate(*t.expectation, errors.New("the test expects an error, but every statement succeeded"))
	case !strings.Contains(failure.message, t.message):
		o.Err = fmt.Errorf("the test expects an error that contains %q, but the error is\n%w", t.message, failure)
	default:
		first, _, _ := strings.Cut(failure.message, "\n")
		o.Err, o.Notes = nil, append(o.Notes, fmt.Sprintf("line %d failed as expected: %s", failure.pos.Line, first))
	}
	return o
}

// testRun is the state of a running test.
type testRun struct {
	sandbox *local.Sandbox
	topics  map[string]*topicReader
	notes   []string
}

// topicReader holds the records of a topic that no ASSERT has checked yet.
type topicReader struct {
	// next has the first unread offset of each partition.
	next    map[int]record.Offset
	records []record.Record
	// sink is the relation that a query writes to the topic, or nil.
	sink *plan.Relation
}

func (r *testRun) statements(s *Script, pieces []syntax.Piece) error {
	for _, piece := range pieces {
		if err := r.statement(s, piece); err != nil {
			return s.Locate(piece, err)
		}
	}
	return nil
}

func (r *testRun) statement(s *Script, piece syntax.Piece) error {
	tree, err := r.sandbox.Parse(piece)
	if err != nil {
		return err
	}
	switch st := tree.(type) {
	case *syntax.AssertValues:
		return r.assertValues(st)
	case *syntax.AssertRelation:
		return r.assertRelation(st)
	case *syntax.RunScript:
		included, err := s.Include(st)
		if err != nil {
			return err
		}
		return r.statements(included, syntax.Split(included.Text))
	case *syntax.Query:
		return errors.New("a test cannot check the rows of a SELECT: write CREATE STREAM or CREATE TABLE ... AS SELECT, and then ASSERT VALUES")
	case *syntax.Show, *syntax.Describe, *syntax.DescribeFunction, *syntax.Explain, *syntax.Print, *syntax.AlterQuery,
		*syntax.AssertTopic, *syntax.AssertSchema, *syntax.CreateConnector, *syntax.DropConnector, *syntax.DescribeConnector:
		return errors.New("this statement needs a server: remove it from the test")
	case *syntax.Create:
		if err := r.provideTopic(st); err != nil {
			return err
		}
	}
	result, err := r.sandbox.ExecuteStatement(tree, piece.Text)
	for _, warning := range result.Warnings {
		r.notes = append(r.notes, "warning: "+warning)
	}
	if err != nil {
		return err
	}
	if err := r.sandbox.Flush(); err != nil {
		return err
	}
	return r.readTopics()
}

// provideTopic creates the topic of a declared stream or table, which on a server would exist already.
func (r *testRun) provideTopic(st *syntax.Create) error {
	has := func(name string) int {
		return slices.IndexFunc(st.With, func(p syntax.Property) bool { return p.Name == name })
	}
	if i := has("KAFKA_TOPIC"); i >= 0 && st.Query == nil && has("PARTITIONS") < 0 {
		return r.sandbox.CreateTopic(plan.Topic{Name: st.With[i].Value.Text})
	}
	return nil
}

// readTopics queues the records that the last statement has caused.
func (r *testRun) readTopics() error {
	for name := range r.topics {
		if _, exists := r.sandbox.Topic(name); !exists {
			delete(r.topics, name)
		}
	}
	for _, name := range r.sandbox.RelationNames() {
		topic, _ := r.sandbox.Topic(r.sandbox.Relation(name).Topic)
		reader := r.reader(topic.Name)
		for p := range topic.Partitions {
			records, err := r.sandbox.Records(topic.Name, p, reader.next[p])
			if err != nil {
				return err
			}
			reader.records = append(reader.records, records...)
			reader.next[p] += record.Offset(len(records))
		}
	}
	for _, q := range r.sandbox.Queries() {
		r.reader(q.Plan.Sink.Topic).sink = r.sandbox.Relation(q.Plan.Sink.Relation)
	}
	return nil
}

func (r *testRun) reader(topic string) *topicReader {
	if r.topics[topic] == nil {
		r.topics[topic] = &topicReader{next: map[int]record.Offset{}}
	}
	return r.topics[topic]
}

func (r *testRun) unchecked() (all []string) {
	for _, reader := range r.topics {
		if reader.sink == nil || len(reader.records) == 0 {
			continue
		}
		lines := []string{fmt.Sprintf("records of %s that no ASSERT checked: %d", syntax.FormatName(reader.sink.Name), len(reader.records))}
		for _, rec := range reader.records[:min(len(reader.records), shownRecords)] {
			if decoded, err := r.decode(reader.sink, rec); err != nil {
				lines = append(lines, err.Error())
			} else {
				lines = append(lines, decoded.String())
			}
		}
		all = append(all, strings.Join(lines, "\n  "))
	}
	slices.Sort(all)
	return all
}
