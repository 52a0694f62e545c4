package local

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
)

const declareItems = `
	CREATE TABLE items (id STRING PRIMARY KEY, kind STRING, n INT) WITH (KAFKA_TOPIC='items', VALUE_FORMAT='DELIMITED', PARTITIONS=3);
	CREATE TABLE labels (code STRING PRIMARY KEY, label STRING) WITH (KAFKA_TOPIC='labels', VALUE_FORMAT='DELIMITED', PARTITIONS=2);
	CREATE STREAM events (id STRING KEY, kind STRING, n INT) WITH (KAFKA_TOPIC='items', VALUE_FORMAT='DELIMITED');`

// rebuildCases has pairs of queries with the same key. The last three need a stage of their own to reconcile.
var rebuildCases = map[string]struct{ with, before, after string }{
	"filter": {"", "SELECT id, n FROM items WHERE n % 2 = 0", "SELECT id, n FROM items WHERE n % 3 = 0"},
	"columns": {
		"FORMAT='AVRO',", "SELECT id, n FROM items WHERE n % 2 = 0", "SELECT id, n, kind FROM items WHERE n % 3 = 0",
	},
	"group": {
		"KEY_FORMAT='JSON',", "SELECT kind, COUNT(*) AS n FROM items GROUP BY kind",
		"SELECT kind, COUNT(*) AS n FROM items WHERE n % 5 > 0 GROUP BY kind HAVING COUNT(*) > 2",
	},
	"join": {"", "SELECT id, n FROM items", "SELECT id, label FROM items JOIN labels ON kind = code"},
	"both keys": {
		"KEY_FORMAT='JSON',", "SELECT ROWKEY, label, n FROM labels LEFT JOIN items ON code = kind",
		"SELECT ROWKEY, label, n FROM labels LEFT JOIN items ON code = kind WHERE n % 3 > 0",
	},
	"no key": {"", "SELECT COUNT(*) AS n FROM items", "SELECT SUM(n) AS n FROM items"},
	"top": {
		"KEY_FORMAT='JSON',", "SELECT kind, ROW_NUMBER() OVER (PARTITION BY kind ORDER BY n DESC) AS place, n FROM events QUALIFY place <= 3",
		"SELECT kind, ROW_NUMBER() OVER (PARTITION BY kind ORDER BY n DESC) AS place, n FROM events WHERE n % 4 > 0 QUALIFY place <= 2",
	},
}

// rebuildTest is a sandbox with random items.
type rebuildTest struct {
	*Sandbox
	t       *testing.T
	with    string
	random  *rand.Rand
	written int
}

// eachRebuild runs a test for each case and tuning. The additional tunings combine crashes with several tasks.
func eachRebuild(t *testing.T, test func(s *rebuildTest, before, after string)) {
	all := append(slices.Clone(tunings),
		Tuning{BatchRows: 2, Tasks: 3, InboxBytes: 1, CrashOneIn: 3, Shuffle: true, Seed: 5},
		Tuning{BatchRows: 5, Tasks: 2, CrashOneIn: 2, MemoryBytes: 1, Seed: 6})
	for name, c := range rebuildCases {
		for _, tuning := range all {
			t.Run(fmt.Sprint(name, "/", tuning.Seed), func(t *testing.T) {
				s := &rebuildTest{Sandbox: newTestSandbox(tuning), t: t, with: c.with, random: rand.New(rand.NewPCG(tuning.Seed, 1))}
				if tuning.Seed%2 == 0 {
					delete(s.Properties, "cache.max.bytes.buffering")
				}
				execute(t, s.Sandbox, declareItems)
				s.create("t", c.before, false)
				s.change(80)
				check(t, s.Flush())
				test(s, c.before, c.after)
			})
		}
	}
}

func (s *rebuildTest) create(name, query string, rebuild bool) {
	s.t.Helper()
	execute(s.t, s.Sandbox, fmt.Sprintf("CREATE OR REPLACE TABLE %s WITH (%s REBUILD=%t) AS %s;", name, s.with, rebuild, query))
}

// change writes and deletes items and labels. No two items have the same n.
func (s *rebuildTest) change(count int) {
	for range count {
		s.written++
		topic, kind := "items", fmt.Sprint("kind", s.random.IntN(8))
		r := record.Record{
			Timestamp: int64(s.written),
			Key:       fmt.Append(nil, "id", s.random.IntN(40)),
			Value:     fmt.Append(nil, kind, ",", s.written),
		}
		if s.random.IntN(6) == 0 {
			topic, r.Key, r.Value = "labels", []byte(kind), fmt.Append(nil, "label", s.written)
		}
		if s.random.IntN(6) == 0 {
			r.Value = nil
		}
		check(s.t, s.Produce(topic, AnyPartition, r))
	}
}

// rows returns the last value of each key of a topic, and the number of its records.
func (s *rebuildTest) rows(topic string) (rows map[string]string, count int) {
	rows = map[string]string{}
	for p := range s.topics[topic].partitions {
		records, err := s.Records(topic, p, 0)
		check(s.t, err)
		for _, r := range records {
			delete(rows, string(r.Key))
			if r.Value != nil {
				rows[string(r.Key)] = string(r.Value)
			}
		}
		count += len(records)
	}
	return rows, count
}

// wantFresh flushes, and compares the table T with a query that is run afresh.
func (s *rebuildTest) wantFresh(query string) {
	s.t.Helper()
	s.create("fresh", query, false)
	check(s.t, s.Flush())
	read := func(table string) []string {
		return slices.Sorted(slices.Values(formatRows(execute(s.t, s.Sandbox, "SELECT * FROM "+table+";"))))
	}
	if got, want := read("t"), read("fresh"); !slices.Equal(got, want) || len(want) == 0 {
		s.t.Errorf("the table has\n%q, but the query gives\n%q", got, want)
	}
	execute(s.t, s.Sandbox, "DROP TABLE fresh DELETE TOPIC;")
}

// runUntil gives the tasks of the latest query turns until one of them has committed a phase, and reports whether
// the rebuild is unfinished then.
func (s *rebuildTest) runUntil(phase exec.RebuildPhase) (unfinished bool) {
	q := s.queries[len(s.queries)-1]
	last := q.stages[len(q.stages)-1]
	reached := func(w *worker) bool { return exec.ReadRebuildPhase(w.position) >= phase }
	for !slices.ContainsFunc(last, reached) {
		for w := range q.workers {
			_, err := s.turn(w)
			check(s.t, err)
		}
	}
	return slices.ContainsFunc(last, func(w *worker) bool { return exec.ReadRebuildPhase(w.position) != exec.Rebuilt })
}

func TestRebuildWritesOnlyTheDifferences(t *testing.T) {
	eachRebuild(t, func(s *rebuildTest, _, after string) {
		s.change(20) // the old query never sees these
		old, count := s.rows("T")
		s.create("t", after, true)
		s.wantFresh(after)
		rows, total := s.rows("T")
		differences := maps.Clone(old)
		maps.Copy(differences, rows)
		maps.DeleteFunc(differences, func(key, _ string) bool { return old[key] == rows[key] })
		if total-count != len(differences) || len(differences) == 0 {
			s.t.Errorf("the rebuild has written %d records for %d differences", total-count, len(differences))
		}

		execute(s.t, s.Sandbox, "REFRESH t; FLUSH;")
		if _, again := s.rows("T"); again != total {
			s.t.Errorf("REFRESH has written %d records to an unchanged table", again-total)
		}
		s.change(30)
		s.create("t", after, false)
		s.wantFresh(after)
	})
}

func TestRebuildIsInterruptedByChangesAndAnotherRebuild(t *testing.T) {
	unfinished := 0
	eachRebuild(t, func(s *rebuildTest, before, after string) {
		for phase := exec.AwaitingOldRows; phase <= exec.Rebuilt; phase++ {
			s.create("t", after, true)
			if s.runUntil(phase) {
				unfinished++
			}
			s.change(10)
			want := after
			if phase%2 == 0 {
				want = before
				s.create("t", before, true)
			}
			s.wantFresh(want)
		}
	})
	if unfinished == 0 {
		t.Error("no rebuild was interrupted")
	}
}

func TestWithheldResultsAreNotAnnounced(t *testing.T) {
	eachRebuild(t, func(s *rebuildTest, _, after string) {
		s.create("t", after, true)
		q, source := s.queries[0], exec.TaskID{}
		for phase := exec.AwaitingOldRows; phase <= exec.Rebuilt; phase++ {
			s.runUntil(phase)
			for _, w := range q.stages[len(q.stages)-1] {
				mark, finished := exec.ReadWriterMark(w.position), exec.ReadRebuildPhase(w.position) == exec.Rebuilt
				if announced := mark.Processed(source) >= 0; announced != finished {
					s.t.Errorf("a task has announced its input: %t, and has finished: %t", announced, finished)
				}
			}
		}
	})
}
