package local_test

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/local"
)

// These tests compare aggregations of random rows with what plain Go computes from all rows of a
// group, while tasks crash, evict their state and commit at random points.

// event is a row of the stream EVENTS, or of the table LATEST.
type event struct {
	id, group   string
	value, time int64
}

// change is a record of the sink. An empty value is a tombstone.
type change struct {
	key, value string
	time       int64
}

const aggregates = "COUNT(*) AS n, SUM(v) AS total, COUNT(DISTINCT v) AS kinds, SUM(DISTINCT v) AS once"

// summary returns the values of aggregates for the rows of a group.
func summary(rows []event) string {
	var total, once int64
	seen := map[int64]bool{}
	for _, r := range rows {
		total += r.value
		if !seen[r.value] {
			once, seen[r.value] = once+r.value, true
		}
	}
	return fmt.Sprintf("%d,%d,%d,%d", len(rows), total, len(seen), once)
}

// passes is the condition of the queries that have HAVING.
func passes(rows []event) bool { return len(rows)%3 != 0 }

// listLimit is the limit of COLLECT_LIST in runQuery.
const listLimit = 4

const having = " HAVING COUNT(*) % 3 <> 0"

func randomEvents(rng *rand.Rand, n int, disorder int64) (events []event) {
	now := int64(0)
	for range n {
		now += rng.Int64N(1200)
		events = append(events, event{
			id: fmt.Sprint("id", rng.IntN(30)), group: string(rune('a' + rng.IntN(5))),
			value: rng.Int64N(8), time: max(0, now-rng.Int64N(disorder)) / 500 * 500,
		})
	}
	return events
}

// tunings vary all that must not change a result. The second commits after every row, and crashes
// at every other commit.
func tunings(seed uint64) []local.Tuning {
	return []local.Tuning{
		{},
		{Seed: seed, BatchRows: 1, InboxBytes: 1, CrashOneIn: 2},
		{Seed: seed, BatchRows: 3, InboxBytes: 100, Tasks: 3, StepsPerCommit: 4, CrashOneIn: 9, Shuffle: true, MemoryBytes: 1},
		{Seed: seed, BatchRows: 50, Tasks: 2, MemoryBytes: 1},
	}
}

// runQuery feeds events to CREATE TABLE RESULT AS query, and returns the sink's records. windowBytes
// is the size of the window in a key. A last row in each partition closes all windows.
func runQuery(t *testing.T, tuning local.Tuning, partitions int, query string, windowBytes int, events []event) ([]change, exec.Counters) {
	t.Helper()
	s := local.NewSandbox(1<<40, tuning)
	results, err := s.Execute(fmt.Sprintf(`SET 'cache.max.bytes.buffering' = '0'; SET 'ksql.functions.collect_list.limit' = '%d';
		CREATE STREAM events (id STRING KEY, g STRING, v BIGINT) WITH (KAFKA_TOPIC = 'in', PARTITIONS = %d, VALUE_FORMAT = 'DELIMITED');
		CREATE TABLE latest (id STRING PRIMARY KEY, g STRING, v BIGINT) WITH (KAFKA_TOPIC = 'in', VALUE_FORMAT = 'DELIMITED');
		CREATE TABLE result WITH (KEY_FORMAT = 'DELIMITED') AS %s;`, listLimit, partitions, query))
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%+v: %v", tuning, err)
		}
	}
	check(err)
	for i, e := range events {
		r := record.Record{Key: []byte(e.id), Timestamp: e.time}
		if e.group != "" {
			r.Value = fmt.Appendf(nil, "%s,%d", e.group, e.value)
		}
		check(s.Produce("in", int(e.id[len(e.id)-1])%partitions, r))
		if i%70 == 0 {
			check(s.Flush())
		}
	}
	for p := range partitions {
		check(s.Produce("in", p, record.Record{Key: fmt.Append(nil, "z", p), Value: []byte("z,0"), Timestamp: 1 << 30}))
	}
	check(s.Flush())
	var changes []change
	for p := range partitions {
		records, err := s.Records("RESULT", p, 0)
		check(err)
		for _, r := range records {
			key := string(r.Key[:len(r.Key)-windowBytes])
			for rest := r.Key[len(key):]; len(rest) > 0; rest = rest[:len(rest)-8] {
				key += fmt.Sprint(" ", binary.BigEndian.Uint64(rest[len(rest)-8:]))
			}
			if key[0] != 'z' {
				changes = append(changes, change{key, string(r.Value), r.Timestamp})
			}
		}
	}
	counters, err := s.Counters(results[len(results)-1].QueryID)
	check(err)
	return changes, counters
}

// expectChanges compares the changes of each group in order. Different groups may be in different tasks.
func expectChanges(t *testing.T, tuning local.Tuning, got, want []change) {
	t.Helper()
	byGroup := func(a, b change) int { return cmp.Compare(a.key[0], b.key[0]) }
	slices.SortStableFunc(got, byGroup)
	slices.SortStableFunc(want, byGroup)
	for i := range max(len(got), len(want), 1) {
		if i >= len(got) || i >= len(want) || got[i] != want[i] {
			t.Fatalf("%+v: change %d differs:\ngot  %v\nwant %v", tuning, i, got[i:min(i+3, len(got))], want[i:min(i+3, len(want))])
		}
	}
}

// expectTable compares the tables that two lists of changes lead to.
func expectTable(t *testing.T, tuning local.Tuning, got, want []change) {
	t.Helper()
	fold := func(changes []change) map[string]string {
		table := map[string]string{}
		for _, c := range changes {
			table[c.key] = c.value
			if c.value == "" {
				delete(table, c.key)
			}
		}
		return table
	}
	if !maps.Equal(fold(got), fold(want)) {
		t.Fatalf("%+v:\ngot  %v\nwant %v", tuning, fold(got), fold(want))
	}
}

// windowModel describes a query's windows, in ms. Sessions have no advance, and size is their gap.
type windowModel struct {
	sql                  string
	size, advance, grace int64
	final                bool
}

// modelWindow is a window of a group, with all its rows.
type modelWindow struct {
	group      string
	start, end int64
	rows       []event
}

func (m windowModel) closed(end, streamTime int64) bool {
	if m.advance == 0 {
		return end+m.size+m.grace < streamTime
	}
	return end+m.grace <= streamTime
}

func (m windowModel) change(w *modelWindow, value string) change {
	c := change{key: fmt.Sprint(w.group, " ", w.start), value: value}
	if m.advance == 0 {
		c.key += fmt.Sprint(" ", w.end)
	}
	for _, r := range w.rows {
		c.time = max(c.time, r.time)
	}
	return c
}

// windowsOf returns the windows that an event belongs to, without rows.
func (m windowModel) windowsOf(e event) (windows []*modelWindow) {
	if m.advance == 0 {
		return []*modelWindow{{group: e.group, start: e.time, end: e.time}}
	}
	for start := int64(0); start <= e.time; start += m.advance {
		if e.time < start+m.size {
			windows = append(windows, &modelWindow{group: e.group, start: start, end: start + m.size})
		}
	}
	return windows
}

func (m windowModel) run(events []event) (changes []change, late int64) {
	var all []*modelWindow
	streamTime := int64(0)
	for _, e := range events {
		streamTime = max(streamTime, e.time)
		late++
		counted := false
		for _, w := range m.windowsOf(e) {
			var replaced []*modelWindow
			for _, old := range all {
				near := m.advance == 0 && old.start-m.size <= e.time && e.time <= old.end+m.size
				if old.group == e.group && !m.closed(old.end, streamTime) && (near || m.advance > 0 && old.start == w.start) {
					replaced, w.rows = append(replaced, old), append(w.rows, old.rows...)
					w.start, w.end = min(w.start, old.start), max(w.end, old.end)
				}
			}
			if m.closed(w.end, streamTime) {
				continue
			}
			w.rows = append(w.rows, e)
			if !counted {
				late, counted = late-1, true
			}
			all = append(slices.DeleteFunc(all, func(old *modelWindow) bool { return slices.Contains(replaced, old) }), w)
			slices.SortFunc(all, func(a, b *modelWindow) int { return cmp.Compare(a.end, b.end) })
			changes = append(changes, m.changes(replaced, w)...)
		}
	}
	for _, w := range all {
		if m.final && passes(w.rows) {
			changes = append(changes, m.change(w, summary(w.rows)))
		}
	}
	return changes, late
}

// changes returns what is emitted when a window takes the place of others.
func (m windowModel) changes(replaced []*modelWindow, w *modelWindow) (changes []change) {
	if m.final {
		return nil
	}
	for _, old := range replaced {
		switch same := old.start == w.start && old.end == w.end; {
		case !passes(old.rows):
		case !same:
			changes = append(changes, m.change(old, ""))
		case !passes(w.rows):
			changes = append(changes, m.change(w, ""))
		}
	}
	if passes(w.rows) {
		changes = append(changes, m.change(w, summary(w.rows)))
	}
	return changes
}

func TestWindowsMatchAModel(t *testing.T) {
	for i, m := range []windowModel{
		{sql: "TUMBLING (SIZE 10 SECONDS", size: 10_000, advance: 10_000, grace: 4000},
		{sql: "HOPPING (SIZE 7 SECONDS, ADVANCE BY 2 SECONDS", size: 7000, advance: 2000, grace: 4000},
		{sql: "HOPPING (SIZE 2 SECONDS, ADVANCE BY 1 SECOND", size: 2000, advance: 1000, grace: 40_000},
		{sql: "SESSION (2 SECONDS", size: 2000, grace: 8000},
		{sql: "SESSION (5 SECONDS", size: 5000, grace: 4000},
	} {
		for _, emit := range []string{"CHANGES", "FINAL"} {
			m.final = emit == "FINAL"
			query := fmt.Sprintf("SELECT g, %s FROM events WINDOW %s, GRACE PERIOD %d MILLISECONDS) GROUP BY g%s EMIT %s",
				aggregates, m.sql, m.grace, having, emit)
			windowBytes := 8
			if m.advance == 0 {
				windowBytes = 16
			}
			t.Run(m.sql+") "+emit, func(t *testing.T) {
				rng := rand.New(rand.NewPCG(uint64(i), 0))
				for _, tuning := range tunings(uint64(i)) {
					events := randomEvents(rng, 300, 2*(m.size+m.grace))
					want, late := m.run(events)
					got, counters := runQuery(t, tuning, 1, query, windowBytes, events)
					expectChanges(t, tuning, got, want)
					if counters[exec.Late] != late || late == 0 {
						t.Errorf("%+v: %d rows were late, want %d", tuning, counters[exec.Late], late)
					}

					// If no row is late in its own partition, the order of the partitions does not matter.
					events = randomEvents(rng, 300, m.grace-500)
					want, _ = m.run(events)
					got, _ = runQuery(t, tuning, 4, query, windowBytes, events)
					if m.final {
						expectChanges(t, tuning, got, want)
					}
					expectTable(t, tuning, got, want)
				}
			})
		}
	}
}

// groupModel returns the changes of a GROUP BY over the stream, or over the table of each id's last row.
func groupModel(events []event, table bool) (changes []change) {
	rows, times := map[string][]event{}, map[string]int64{}
	latest := map[string]event{}
	for _, e := range events {
		old := latest[e.id]
		if table {
			latest[e.id] = e
		}
		for _, g := range slices.Compact([]string{old.group, e.group}) {
			if g == "" {
				continue
			}
			passed := passes(rows[g])
			if table {
				rows[g] = slices.DeleteFunc(rows[g], func(r event) bool { return r.id == e.id })
			}
			if g == e.group {
				rows[g] = append(rows[g], e)
			}
			times[g] = max(times[g], e.time)
			if passes(rows[g]) {
				changes = append(changes, change{g, summary(rows[g]), times[g]})
			} else if passed {
				changes = append(changes, change{g, "", times[g]})
			}
		}
	}
	return changes
}

func TestGroupsMatchAModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 0))
	for _, source := range []string{"events", "latest"} {
		query := "SELECT g, " + aggregates + " FROM " + source + " GROUP BY g" + having
		for _, tuning := range tunings(1) {
			events := randomEvents(rng, 400, 9000)
			for range 60 {
				events[rng.IntN(len(events))].group = "" // a null value
			}
			want := groupModel(events, source == "latest")
			got, _ := runQuery(t, tuning, 4, query, 0, events)
			expectTable(t, tuning, got, want)
			if source == "latest" {
				tuning.Tasks = 1 // with more, the changes of a table's different keys interleave in any order
			}
			got, _ = runQuery(t, tuning, 1, query, 0, events)
			expectChanges(t, tuning, got, want)
		}
	}
}

// Groups grow far beyond the limit of a list and shrink again, so values move through the heaps of their overflows.
func TestListsOfATableMatchAModel(t *testing.T) {
	const query = "SELECT g, ARRAY_JOIN(COLLECT_LIST(id), ' ') AS ids, ARRAY_JOIN(COLLECT_LIST(v), ' ') AS vs, ATTR(v) AS same FROM latest GROUP BY g"
	rng := rand.New(rand.NewPCG(3, 0))
	for _, tuning := range tunings(3) {
		var events []event
		var want []change
		latest := map[string]event{}
		for i := range 600 {
			e := event{id: fmt.Sprint("id", rng.IntN(60)), value: rng.Int64N(50), time: int64(i)}
			if _, found := latest[e.id]; i%300 < 100 || rng.IntN(20) == 0 {
				e.group, latest[e.id] = "a", e
			} else {
				delete(latest, e.id)
				if !found {
					continue
				}
			}
			ids, values, same := slices.Sorted(maps.Keys(latest)), []string{}, ""
			for _, id := range ids {
				values = append(values, fmt.Sprint(latest[id].value))
			}
			if len(slices.Compact(slices.Clone(values))) == 1 {
				same = values[0]
			}
			n := min(len(ids), listLimit)
			value := strings.Join(ids[:n], " ") + "," + strings.Join(values[:n], " ") + "," + same
			events, want = append(events, e), append(want, change{"a", value, e.time})
		}
		tuning.Tasks = 1
		got, _ := runQuery(t, tuning, 1, query, 0, events)
		for i := range got {
			got[i].value = strings.ReplaceAll(got[i].value, `""`, "")
		}
		expectChanges(t, tuning, got, want)
	}
}

// A group that has had more values or bytes than a result holds is complete again when it has shrunk.
func TestCollectedValuesOfATableRecover(t *testing.T) {
	for _, c := range []struct{ rows, padding, left int }{{1100, 0, 100}, {10, 500_000, 2}} {
		s := local.NewSandbox(1<<40, local.Tuning{})
		_, err := s.Execute("CREATE TABLE t (id STRING PRIMARY KEY, g STRING, v STRING) WITH (KAFKA_TOPIC = 'in', PARTITIONS = 1, VALUE_FORMAT = 'DELIMITED');")
		for i := 0; i < 2*c.rows-c.left && err == nil; i++ {
			r := record.Record{Key: fmt.Appendf(nil, "%04d", i%c.rows)}
			if i < c.rows {
				r.Value = fmt.Appendf(nil, "a,%04d%s", i, strings.Repeat("x", c.padding))
			}
			err = s.Produce("in", 0, r)
		}
		if err != nil {
			t.Fatal(err)
		}
		results, err := s.Execute("SELECT COUNT(*), ARRAY_LENGTH(COLLECT_LIST(v)), ARRAY_LENGTH(MAP_KEYS(HISTOGRAM(v))) FROM t GROUP BY g;")
		if err != nil {
			t.Fatal(err)
		}
		for i, v := range results[0].Rows[0].Values {
			if v.Int != int64(c.left) {
				t.Errorf("%+v: column %d is %d", c, i, v.Int)
			}
		}
	}
}

func TestTopNMatchesAModel(t *testing.T) {
	const limit, number = 5, "ROW_NUMBER() OVER (PARTITION BY g ORDER BY v DESC, id)"
	query := fmt.Sprintf("SELECT g, %s AS place, id, v FROM events QUALIFY %[1]s <= %d", number, limit)
	rng := rand.New(rand.NewPCG(2, 0))
	for _, tuning := range tunings(2) {
		events, top := randomEvents(rng, 300, 9000), map[string][]event{}
		var want []change
		for _, e := range events {
			rows := top[e.group]
			at := slices.IndexFunc(rows, func(r event) bool { return cmp.Or(cmp.Compare(r.value, e.value), strings.Compare(e.id, r.id)) < 0 })
			if at < 0 {
				at = len(rows)
			}
			rows = slices.Insert(rows, at, e)
			top[e.group] = rows[:min(limit, len(rows))]
			for i := at; i < len(top[e.group]); i++ {
				want = append(want, change{fmt.Sprint(e.group, ",", i+1), fmt.Sprint(rows[i].id, ",", rows[i].value), e.time})
			}
		}
		got, _ := runQuery(t, tuning, 4, query, 0, events)
		expectTable(t, tuning, got, want)
		got, _ = runQuery(t, tuning, 1, query, 0, events)
		expectChanges(t, tuning, got, want)
	}
}
