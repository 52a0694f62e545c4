package local

import (
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/script"
)

// The row moves between keys of different tasks. The task that it has left runs only after the other's result is written.
func TestMovedRowSurvivesItsLateDeletion(t *testing.T) {
	const join = 4
	s := joinSandbox(t, Tuning{Tasks: 2, MemoryBytes: 1 << 20}, 1)
	s.Properties["cache.max.bytes.buffering"] = "1000" // or the stages would wait for each other, to keep the order of time
	execute(t, s, "CREATE TABLE j WITH (partitions=2) AS SELECT lt.id, rt.v FROM rt JOIN lt ON rt.id = lt.ref;")
	stages, overtaken := s.queries[0].stages, 0
	for i := range 8 {
		joinRow{topic: "r", id: fmt.Sprint("k", i), value: fmt.Sprint("v", i)}.produce(t, s, 0)
	}
	for i := range 8 {
		joinRow{topic: "l", id: "a", value: "x", ref: fmt.Sprint("k", i)}.produce(t, s, 0)
		for stage, tasks := range stages {
			for n, w := range tasks {
				if stage != join || n == 0 {
					_, err := s.turn(w)
					check(t, err)
				}
			}
		}
		want := []string{fmt.Sprint("a,v", i)}
		early := strings.Join(sinkTable(t, s), "") == want[0]
		before := stages[join][1].changelog.end
		check(t, s.Flush())
		expectLines(t, i, sinkTable(t, s), want)
		if early && stages[join][1].changelog.end > before && i > 0 {
			overtaken++
		}
	}
	if overtaken == 0 {
		t.Error("no deletion came after its insertion")
	}
	joinRow{topic: "l", id: "a"}.produce(t, s, 0)
	check(t, s.Flush())
	for _, w := range stages[join+1] {
		if entries := storedEntries(t, w); entries != nil {
			t.Errorf("the deleted row has left %q", entries)
		}
	}
}

// A row with many partners comes, changes and goes, so each partner's padded row goes and comes back.
func TestRowWithManyPartners(t *testing.T) {
	const n = 3000
	s := joinSandbox(t, Tuning{InboxBytes: 16 << 10, BatchRows: 100, CrashOneIn: 3, Seed: 1}, 1)
	execute(t, s, "CREATE TABLE j AS SELECT ROWKEY, lt.v, rt.v FROM rt FULL JOIN lt ON rt.id = lt.ref;")
	value := strings.Repeat("x", 100)
	for i := range n {
		joinRow{topic: "l", id: fmt.Sprint(i), value: value, ref: "hot"}.produce(t, s, 0)
	}
	check(t, s.Flush())
	for _, v := range []string{"first", "second", ""} {
		sink := s.topics["J"].partitions[0]
		before, id := len(sink.batches), map[bool]string{true: "null", false: `"hot"`}[v == ""]
		joinRow{topic: "r", id: "hot", value: v}.produce(t, s, 0)
		check(t, s.Flush())
		var want []string
		for i := range n {
			want = append(want, fmt.Sprintf(`%s,"%d",true,%s,%s`, id, i, value, v))
		}
		expectLines(t, v, sinkTable(t, s), want)
		if commits := len(sink.batches) - before; commits < 10 {
			t.Errorf("%q: the results are in %d commits", v, commits)
		}
	}
}

func TestSymmetricJoinStateFormat(t *testing.T) {
	s := joinSandbox(t, Tuning{MemoryBytes: 1 << 20}, 1)
	execute(t, s, "CREATE TABLE j AS SELECT lt.id, lt.v, rt.v FROM rt JOIN lt ON rt.id = lt.ref;")
	joinRow{"l", "a", "x", "k", 1000}.produce(t, s, 0)
	joinRow{"r", "k", "w", "", 1003}.produce(t, s, 0)
	check(t, s.Flush())
	text := "```"
	for i, name := range []string{"rt JOIN lt ON rt.id = lt.ref", "its resolve step"} {
		text += "\n" + name + "\n  " + strings.Join(storedEntries(t, s.queries[0].stages[4+i][0]), "\n  ") + "\n"
	}
	script.Section(t, "../../../docs/format/sql-joins.md", "example", text+"```\n")
}
