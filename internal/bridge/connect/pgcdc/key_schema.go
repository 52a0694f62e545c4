package pgcdc

import (
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
)

// Most converters write a key's schema, or its id, into the key. Widening a key column then moves the table's rows
// to other partitions, and nothing orders a row's new events after its old ones.

// sawKey takes a table's version whose first event has just been emitted, and warns if its rows have moved.
func (r *run) sawKey(t *table) {
	e := r.at.entry(t.Table)
	if e == nil || t.keySchema == nil {
		return
	}
	before := e.past.key
	e.past.key = keySum(t.keySchema)
	if before != 0 && before != e.past.key && r.task.PartitionedBySchema() {
		r.noteOnce(fmt.Sprintf("the key of %q has another schema, which moves its rows to other partitions, so a consumer that was behind "+
			"may have applied a row's older change last: once all have caught up, run polylog connector snapshot and look for deleted rows", t.Table))
	}
}

// keySum returns a hash of the names and types of a key's fields. It is never 0.
func keySum(key *data.Schema) uint32 {
	sum := xxhash.New()
	for _, f := range key.Fields {
		fmt.Fprintf(sum, "%q %d %q %t %q;", f.Name, f.Schema.Type, f.Schema.Name, f.Schema.Optional, f.Schema.Parameters)
	}
	return max(uint32(sum.Sum64()), 1)
}
