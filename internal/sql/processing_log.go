package sql

import (
	"encoding/json"
	"errors"
	"sync"

	"github.com/polylog-mq/polylog/internal/sql/local"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/task"
	"github.com/polylog-mq/polylog/internal/state/relation"
)

// processingLog returns the stream over the processing log. A tenant has it as long as the log's topic
// exists. It is stored only when a persistent query reads it, and until then its Revision is 0.
var processingLog = sync.OnceValue(func() *storedRelation {
	sandbox := local.NewSandbox(0, local.Tuning{})
	created := sandbox.CreateTopic(plan.Topic{Name: task.ProcessingLogTopic})
	_, declared := sandbox.Execute(task.ProcessingLogStatement)
	definition, err := json.Marshal(sandbox.Relation(processingLogName))
	if err := errors.Join(created, declared, err); err != nil {
		panic(err) // the statement is a constant
	}
	return decodeRelation(&relation.Relation{Name: processingLogName, Kind: relation.Stream, Definition: definition})
})

const processingLogName = "KSQL_PROCESSING_LOG"

// builtIn reports whether r is the processing log's stream, and is not stored.
func (r *storedRelation) builtIn() bool { return r != nil && r.Revision == 0 }
