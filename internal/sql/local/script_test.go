package local

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/testkit/script"
)

// testNow is the clock's time at the start of a test.
const testNow = 1_700_000_000_000

// tunings are the ways in which each test runs. The first is the plain one.
var tunings = []Tuning{
	{},
	{BatchRows: 1, CrashOneIn: 2, Seed: 1},
	{BatchRows: 3, Tasks: 3, InboxBytes: 1, StepsPerCommit: 3, Shuffle: true, Seed: 2},
	{BatchRows: 2, Tasks: 2, InboxBytes: 200, StepsPerCommit: 5, CrashOneIn: 3, Shuffle: true, Seed: 3},
	{BatchRows: 1, InboxBytes: 1, CrashOneIn: 5, MemoryBytes: 1, Seed: 4},
}

func newTestSandbox(tuning Tuning) *Sandbox {
	s := NewSandbox(testNow, tuning)
	s.Properties = map[string]string{"auto.offset.reset": "earliest", "cache.max.bytes.buffering": "0", "polylog.idle.ms": "0"}
	return s
}

// TestScripts runs testdata/*.txt. The commands are:
//
//	sql                          executes the statements below it, and prints rows and errors
//	topic T [partitions=N] [k=v] creates a topic with settings, or adds partitions
//	produce T [partition=N]      appends the records below it, and flushes after each
//	load T [partition=N]         appends them without a flush
//	flush [after=MS]             moves the clock on, and flushes
//	read T                       prints the records that are new, partition by partition
//	table T                      prints the last record of each key, unless it is a tombstone
//	counters QUERY               prints the counters that are not 0
//	problems                     prints the new entries of the processing log
//
// A record is written "key | value | timestamp | header=value | ...", where "-" is null and all after
// the value is optional. The script runs with each of the tunings, and all must print the same lines,
// though in any order unless the command has ORDER BY. The argument "plain" turns that check off for
// one command.
func TestScripts(t *testing.T) {
	script.Run(t, "testdata/*.txt", func(t *testing.T) func(*script.Command) string {
		var sessions []*session
		for _, tuning := range tunings {
			sessions = append(sessions, &session{Sandbox: newTestSandbox(tuning), read: map[*memoryLog]record.Offset{}})
		}
		return func(c *script.Command) string {
			want := sessions[0].run(c)
			for _, s := range sessions[1:] {
				got, want := s.run(c), slices.Clone(want)
				if !strings.Contains(strings.Join(c.Body, " "), "ORDER BY") {
					slices.Sort(got)
					slices.Sort(want)
				}
				if len(got) == 1 && s.tuning.MemoryBytes > 0 && strings.Contains(got[0], store.ErrMemory.Error()) {
					continue // a client's query cannot evict
				}
				if !slices.Equal(got, want) && c.Name != "problems" && !slices.Contains(c.Args, "plain") {
					t.Errorf("line %d with %+v:\n%s\nbut the plain way:\n%s", c.Line, s.tuning, strings.Join(got, "\n"), strings.Join(want, "\n"))
				}
			}
			return strings.Join(want, "\n")
		}
	})
}

type session struct {
	*Sandbox
	read  map[*memoryLog]record.Offset
	lines []string
}

func (s *session) printf(text string, args ...any) {
	s.lines = append(s.lines, fmt.Sprintf(text, args...))
}

func (s *session) run(c *script.Command) []string {
	s.lines = nil
	var err error
	switch c.Name {
	case "sql":
		err = s.sql(strings.Join(c.Body, "\n"))
	case "topic":
		err = s.CreateTopic(plan.Topic{Name: c.Args[0], Partitions: int(c.Int("partitions", 1)), Config: c.Named})
	case "produce", "load":
		for _, line := range c.Body {
			err = s.Produce(c.Args[0], int(c.Int("partition", AnyPartition)), parseRecord(line))
			if err == nil && c.Name == "produce" {
				err = s.Flush()
			}
			if err != nil {
				break
			}
		}
	case "flush":
		s.Now += c.Int("after", 0)
		err = s.Flush()
	case "read", "table":
		err = s.printTopic(c.Args[0], c.Name == "table")
	case "counters":
		var counters exec.Counters
		counters, err = s.Counters(c.Args[0])
		for i, n := range counters {
			if n != 0 {
				s.printf("%v %d", exec.Counter(i), n)
			}
		}
	case "problems":
		for _, p := range s.Problems {
			s.printf("%v: %v", p.Reason, &p)
		}
		s.Problems = nil
	default:
		err = fmt.Errorf("unknown command %q", c.Name)
	}
	if err != nil {
		s.printf("error: %v", err)
	}
	return s.lines
}

func (s *session) sql(text string) error {
	results, err := s.Execute(text)
	for _, result := range results {
		if result.QueryID != "" {
			s.printf("%s", result.QueryID)
		}
		for _, warning := range result.Warnings {
			s.printf("warning: %s", warning)
		}
		s.lines = append(s.lines, formatRows(result)...)
	}
	return err
}

func formatRows(result Result) (lines []string) {
	for _, row := range result.Rows {
		var cells []string
		for i, v := range row.Values {
			cells = append(cells, string(format.AppendJSON(nil, result.Columns[i].Type, v)))
		}
		if row.Tombstone {
			cells = append(cells, "tombstone")
		}
		lines = append(lines, strings.Join(cells, " | "))
	}
	return lines
}

func parseRecord(line string) (r record.Record) {
	bytesOf := func(text string) []byte {
		if text == "-" {
			return nil
		}
		return []byte(text)
	}
	for i, part := range strings.Split(line, " | ") {
		part = strings.TrimSpace(part)
		switch i {
		case 0:
			r.Key = bytesOf(part)
		case 1:
			r.Value = bytesOf(part)
		case 2:
			r.Timestamp, _ = strconv.ParseInt(part, 10, 64)
		default:
			name, value, _ := strings.Cut(part, "=")
			r.Headers.Add(name, bytesOf(value))
		}
	}
	return r
}

func (s *session) printTopic(name string, asTable bool) error {
	topic, err := s.topics.find(name)
	if err != nil {
		return err
	}
	var keyFormat format.Spec
	for _, r := range s.relations {
		if r.Topic == name {
			keyFormat = r.KeyFormat
		}
	}
	rows := map[string]string{}
	for p, l := range topic.partitions {
		from := record.Offset(0)
		if !asTable {
			from, s.read[l] = s.read[l], l.end
		}
		records, err := s.Records(name, p, from)
		if err != nil {
			return err
		}
		for _, r := range records {
			switch key := formatKey(keyFormat, r.Key); {
			case asTable && r.Value == nil:
				delete(rows, key)
			case asTable:
				rows[key] = key + " | " + printable(r.Value)
			case len(topic.partitions) > 1:
				s.printf("%d: %s", p, formatRecord(key, r))
			default:
				s.printf("%s", formatRecord(key, r))
			}
		}
	}
	s.lines = append(s.lines, slices.Sorted(maps.Values(rows))...)
	return nil
}

func formatKey(spec format.Spec, data []byte) string {
	key, start, end, err := spec.CutWindow(data)
	if spec.Window == "" || data == nil || err != nil {
		return printable(data)
	}
	return fmt.Sprintf("%s@%d..%d", printable(key), start, end)
}

func formatRecord(key string, r record.Record) string {
	line := fmt.Sprintf("%s | %s | %d", key, printable(r.Value), r.Timestamp)
	for name, value := range r.Headers.All() {
		line += fmt.Sprintf(" | %s=%s", name, printable(value))
	}
	return line
}

func printable(data []byte) string {
	switch {
	case data == nil:
		return "-"
	case len(data) == 0:
		return "(empty)"
	case !utf8.Valid(data) || strings.ContainsFunc(string(data), unicode.IsControl):
		return fmt.Sprintf("0x%x", data)
	}
	return string(data)
}
