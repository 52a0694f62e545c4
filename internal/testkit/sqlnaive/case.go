package sqlnaive

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// Sink is the name of the relation that a case's query creates, and of its topic.
const Sink = "RESULT"

// EndTime is above the timestamps of a case's records, in ms, except for the last record of each
// stream, which closes the windows of joins and has this timestamp. The clock must not be behind it.
const EndTime = 1_000_000_000

// Case is a query with its input. To run it:
//
//  1. Execute Setup, and Query unless History or Push is set, with auto.offset.reset=earliest.
//  2. Produce Inputs in order. Unless Backfill is set, queries may run meanwhile, but no source may become idle.
//  3. Let polylog.idle.ms pass and flush. Call Check, or execute Query and call CheckRows.
type Case struct {
	// Shape names the kind of query.
	Shape string
	// Setup declares the sources and creates their topics. Each element is one statement.
	Setup []string
	// Query creates the stream or table Sink, or is a SELECT if History or Push is set.
	Query         string
	History, Push bool
	// Backfill means that the query must find all inputs in their topics.
	Backfill bool
	// SinkPartitions is the number of the sink's partitions.
	SinkPartitions int
	Inputs         []Input

	// The query's columns are named C0, C1 and so on. The first ones are its keys, which windowBytes follow.
	keys, windowBytes int
	// opaqueKey means that the key is a ROWKEY whose value is not compared. It must still tell the rows apart.
	opaqueKey bool
	// inOrder means that the order of each key's records is promised.
	inOrder bool
	// listLimit, unless it is 0, is the limit that Setup gives COLLECT_LIST.
	listLimit int
}

// Input is a record for a partition of a source.
type Input struct {
	Topic     string
	Partition int
	record.Record

	// id and columns are the key and the value.
	id      any
	columns object
}

// interpret returns the rows of the result.
func (c *Case) interpret() (q *syntax.Query, rows []row, table bool) {
	statement, err := syntax.Parse(c.Query)
	if err != nil {
		panic(fmt.Sprintf("%v: %s", err, c.Query))
	}
	if create, ok := statement.(*syntax.Create); ok {
		q, table = create.Query, create.Table
	} else {
		q = statement.(*syntax.Query)
	}
	rows = interpreter{inputs: c.Inputs, history: c.History, tableFirst: c.History && !c.Backfill, listLimit: c.listLimit}.query(q).rows
	return q, keep(rows, func(r row) bool { return !r.replaced }), table
}

func columnName(i int) string { return fmt.Sprint("C", i) }

// result is a record of the sink in a form that can be compared.
type result struct {
	key, value string
	time       int64
}

// Check compares the sink's records, those of each partition in order, with the interpreter's result:
// a table by its final rows, a stream by all its records. The error lists the differences.
func (c *Case) Check(records []record.Record) error {
	q, rows, table := c.interpret()
	want := each(rows, func(r row) result {
		key, value := object{}, object{}
		for i := range q.Items {
			if name := columnName(i); i < c.keys {
				key[name] = r.columns[name]
			} else {
				value[name] = r.columns[name]
			}
		}
		expected := result{text(key), text(value), r.time}
		if c.keys == 1 {
			expected.key = text(key[columnName(0)])
		}
		if r.noValue {
			expected.value = text(nil)
		}
		return expected
	})
	if table {
		records = finalRecords(records)
	}
	got := each(records, func(r record.Record) result {
		return result{text(decodeJSON(r.Key[:len(r.Key)-c.windowBytes])), text(decodeJSON(r.Value)), r.Timestamp}
	})
	return difference(c.lines(got, table), c.lines(want, table))
}

// finalRecords returns the last record of each key, unless that is a tombstone.
func finalRecords(records []record.Record) []record.Record {
	last := map[string]record.Record{}
	for _, r := range records {
		last[string(r.Key)] = r
	}
	return keep(slices.Collect(maps.Values(last)), func(r record.Record) bool { return r.Value != nil })
}

// lines returns results in a fixed order, without what is not promised.
func (c *Case) lines(results []result, table bool) []string {
	if table {
		results = each(results, func(r result) result { return result{key: r.key, value: r.value} })
	}
	if c.opaqueKey {
		results = each(results, func(r result) result { return result{value: r.value} })
	}
	results = keep(results, func(r result) bool { return r.time < EndTime })
	slices.SortStableFunc(results, func(a, b result) int {
		if c.inOrder && a.key == b.key && a.key != text(nil) {
			return 0
		}
		return cmp.Or(cmp.Compare(a.key, b.key), cmp.Compare(a.value, b.value), cmp.Compare(a.time, b.time))
	})
	return each(results, func(r result) string { return fmt.Sprintf("%s | %s | %d", r.key, r.value, r.time) })
}

// CheckRows compares the answer to a query over history, or to a push query of a stream, with the interpreter's. Each row is a JSON array.
func (c *Case) CheckRows(rows [][]byte) error {
	q, expected, _ := c.interpret()
	got := each(rows, func(r []byte) string { return text(decodeJSON(r)) })
	want := each(expected, func(r row) string {
		return text(each(q.Items, func(item syntax.Item) any { return r.columns[item.Alias.Text] }))
	})
	if q.OrderBy == nil {
		slices.Sort(got)
		slices.Sort(want)
	}
	return difference(got, want)
}

func difference(got, want []string) error {
	if slices.Equal(got, want) {
		return nil
	}
	unexpected, missing := slices.Clone(got), []string(nil)
	for _, line := range want {
		if i := slices.Index(unexpected, line); i >= 0 {
			unexpected = slices.Delete(unexpected, i, i+1)
		} else {
			missing = append(missing, line)
		}
	}
	if len(unexpected)+len(missing) == 0 {
		return fmt.Errorf("the rows are in the wrong order:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	some := func(lines []string) string { return strings.Join(lines[:min(len(lines), 3)], "\n\t") }
	return fmt.Errorf("%d of %d rows are unexpected:\n\t%s\n%d of %d rows are missing:\n\t%s",
		len(unexpected), len(got), some(unexpected), len(missing), len(want), some(missing))
}
