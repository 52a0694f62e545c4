package task

import (
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

const (
	// ProcessingLogTopic receives the problems of a tenant's persistent queries. The first entry creates it.
	ProcessingLogTopic = "default_ksql_processing_log"
	// ProcessingLogStatement declares the stream of those entries.
	ProcessingLogStatement = "CREATE STREAM KSQL_PROCESSING_LOG (logger STRING, level STRING, `TIME` BIGINT, message STRUCT<type INT, " +
		"deserializationError STRUCT<target STRING, errorMessage STRING, recordB64 STRING, cause ARRAY<STRING>, `topic` STRING>, " +
		"recordProcessingError STRUCT<errorMessage STRING, record STRING, cause ARRAY<STRING>>, " +
		"productionError STRUCT<errorMessage STRING>, " +
		"serializationError STRUCT<target STRING, errorMessage STRING, record STRING, cause ARRAY<STRING>, `topic` STRING>>) " +
		"WITH (KAFKA_TOPIC='" + ProcessingLogTopic + "', VALUE_FORMAT='JSON');"
)

// The values of logMessage.Type.
const (
	deserializationError = iota
	recordProcessingError
	productionError
	serializationError
)

// logEntry is a record of the processing log, in the shape that ksqlDB's users query.
type logEntry struct {
	Logger  string     `json:"logger"`
	Level   string     `json:"level"`
	Time    int64      `json:"time"`
	Message logMessage `json:"message"`
}

// logMessage has the one error that Type names.
type logMessage struct {
	Type             int       `json:"type"`
	Deserialization  *logError `json:"deserializationError,omitempty"`
	RecordProcessing *logError `json:"recordProcessingError,omitempty"`
	Production       *logError `json:"productionError,omitempty"`
	Serialization    *logError `json:"serializationError,omitempty"`
}

type logError struct {
	Target       string `json:"target,omitempty"`
	ErrorMessage string `json:"errorMessage"`
	Topic        string `json:"topic,omitempty"`
}

func messageOf(p *exec.Problem) logMessage {
	e := &logError{ErrorMessage: jobstate.ShortError(p.Error())}
	target := "value"
	if p.InKey {
		target = "key"
	}
	switch _, refused := errors.AsType[exec.Refusal](p.Err); {
	case p.Reason == exec.Undecodable:
		e.Target, e.Topic = target, p.Topic
		return logMessage{Type: deserializationError, Deserialization: e}
	case refused:
		return logMessage{Type: productionError, Production: e}
	case p.Reason == exec.Unwritable:
		e.Target = target
		return logMessage{Type: serializationError, Serialization: e}
	}
	return logMessage{Type: recordProcessingError, RecordProcessing: e}
}

// processingLog writes the entries of this node's tasks. It writes outside their commits, so that a
// log that is deleted or refuses records never stops a query. So an entry may be lost or repeated.
type processingLog struct {
	opts *Options

	mu sync.Mutex
	// waiting has a key for each tenant that has a write in flight, with the entries for the next.
	waiting map[string][]logEntry
}

func (l *processingLog) add(j *job.Job, p *exec.Problem) {
	entry := logEntry{Logger: "processing." + j.Name, Level: "ERROR", Time: l.opts.Clock.Now().UnixMilli(), Message: messageOf(p)}
	l.mu.Lock()
	entries, busy := l.waiting[j.Tenant]
	if len(entries) < maxWaitingLogEntries {
		l.waiting[j.Tenant] = append(entries, entry)
	}
	l.mu.Unlock()
	if !busy {
		l.writeLater(j.Tenant)
	}
}

// writeLater writes a tenant's entries after a pause, which gathers them into one batch.
func (l *processingLog) writeLater(tenant string) {
	l.opts.Clock.AfterFunc(logDelay, func() {
		meta := l.opts.Broker.Metadata
		if t := meta.TopicOf(tenant, ProcessingLogTopic); t != nil {
			l.write(tenant, t)
			return
		}
		topic := metadata.NewTopic{Tenant: tenant, Name: ProcessingLogTopic, Partitions: 1, Replication: -1}
		meta.CreateTopics(shard.NoClient, []metadata.NewTopic{topic}, false, func([]metadata.TopicResult) {
			l.opts.Clock.AfterFunc(0, func() { l.write(tenant, meta.TopicOf(tenant, ProcessingLogTopic)) }) // off the loop
		})
	})
}

// write appends the waiting entries to the log's topic, or drops them if that is nil.
func (l *processingLog) write(tenant string, t *shard.Topic) {
	l.mu.Lock()
	entries := l.waiting[tenant]
	l.waiting[tenant] = nil
	l.mu.Unlock()
	var b record.Builder
	for i := range entries {
		value, _ := json.Marshal(&entries[i]) // strings and numbers cannot fail
		b.Add(record.Record{Timestamp: entries[i].Time, Value: value})
	}
	batch, err := b.Batch()
	if t == nil || err != nil {
		l.written(tenant)
		return
	}
	t.Partitions[0].AppendAnywhere(&shard.Append{Batch: batch, Done: func(*shard.Append) { l.written(tenant) }})
	l.opts.Broker.Help()
}

func (l *processingLog) written(tenant string) {
	l.mu.Lock()
	more := len(l.waiting[tenant]) > 0
	if !more {
		delete(l.waiting, tenant)
	}
	l.mu.Unlock()
	if more {
		l.writeLater(tenant)
	}
}

// rateLimit bounds the entries of one query at this node.
type rateLimit struct {
	mu sync.Mutex
	// left entries are allowed before the monotonic time until.
	left  int
	until time.Duration
}

func (r *rateLimit) allow(o *Options) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now := o.Clock.Mono(); now >= r.until {
		r.left, r.until = max(maxLogRate/max(len(o.Broker.Nodes()), 1), 1), now+time.Second
	}
	r.left--
	return r.left >= 0
}
