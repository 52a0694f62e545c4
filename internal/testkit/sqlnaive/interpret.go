package sqlnaive

import (
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// Record is a decoded record of a source.
type Record struct {
	Time int64
	Key  any
	// Columns holds the values by their names in upper case. It is nil if the record has no value.
	Columns map[string]any
}

// Interpret returns the rows of a persistent query's SELECT, for a caller that has its own data. Each
// row has a value for each selected column, and each of those needs an alias.
//
// topics holds the records of each partition of each source. The name of a table begins with T, and the
// key is the column ID. No partition ever becomes idle. A table's result is its final rows, but with
// everyChange a GROUP BY without a window also has the rows that it replaced.
func Interpret(query string, topics map[string][][]Record, everyChange bool) [][]any {
	q, rows := interpret(query, topics, everyChange)
	return each(rows, func(r row) []any {
		return each(q.Items, func(item syntax.Item) any { return r.columns[item.Alias.Text] })
	})
}

// Stream is Interpret for a query whose result is a stream with the key ID. It returns records for the next query.
func Stream(query string, topics map[string][][]Record) []Record {
	_, rows := interpret(query, topics, false)
	return each(rows, func(r row) Record { return Record{Time: r.time, Key: r.columns["ID"], Columns: r.columns} })
}

func interpret(query string, topics map[string][][]Record, everyChange bool) (*syntax.Query, []row) {
	statement, err := syntax.Parse(query)
	if err != nil {
		panic(err)
	}
	in := interpreter{partitions: map[string]int{}, everyChange: everyChange}
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		in.partitions[name] = len(topics[name])
		for partition, records := range topics[name] {
			for _, r := range records {
				input := Input{Topic: name, Partition: partition, id: r.Key, columns: r.Columns}
				input.Timestamp = r.Time
				in.inputs = append(in.inputs, input)
			}
		}
	}
	q := statement.(*syntax.Query)
	return q, keep(in.query(q).rows, func(r row) bool { return !r.replaced })
}
