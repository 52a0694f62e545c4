package ksqltypes

import "time"

// Source is a stream or a table in a list.
type Source struct {
	// Type is "STREAM" or "TABLE".
	Type        string `json:"type"`
	Name        string `json:"name"`
	Topic       string `json:"topic"`
	KeyFormat   string `json:"keyFormat"`
	ValueFormat string `json:"valueFormat"`
	IsWindowed  bool   `json:"isWindowed"`
}

// SourceDescription describes a stream or a table.
type SourceDescription struct {
	Source
	// WindowType is "TUMBLING", "HOPPING", "SESSION" or null.
	WindowType *string `json:"windowType"`
	// Timestamp is the column that has the rows' timestamps, or "".
	Timestamp   string  `json:"timestamp"`
	Partitions  int     `json:"partitions"`
	Replication int     `json:"replication"`
	Statement   string  `json:"statement"`
	Fields      []Field `json:"fields"`
	// ReadQueries and WriteQueries have a Status if Extended is set.
	ReadQueries  []Query `json:"readQueries"`
	WriteQueries []Query `json:"writeQueries"`
	// SourceConstraints names the streams and tables whose queries prevent DROP.
	SourceConstraints []string `json:"sourceConstraints"`
	Extended          bool     `json:"extended"`
	// Statistics and ErrorStats sum up the counters of WriteQueries as text, if Extended is set.
	Statistics           string          `json:"statistics"`
	ErrorStats           string          `json:"errorStats"`
	QueryOffsetSummaries []OffsetSummary `json:"queryOffsetSummaries"`
	// Addition: Owner is the user who created the stream or table.
	Owner string `json:"owner,omitempty"`
	// Addition: Connector fills a captured table, from the database's table SourceTable.
	Connector   string `json:"connector,omitempty"`
	SourceTable string `json:"sourceTable,omitempty"`
	// Addition: Semantics is "postgres" if queries inherit those from the stream or table.
	Semantics string `json:"semantics,omitempty"`
}

// Field is a column, or a field of a STRUCT.
type Field struct {
	Name   string `json:"name"`
	Schema Schema `json:"schema"`
	// Type is "KEY", "HEADER" or "". HeaderKey is the name in HEADER('name').
	Type      string `json:"type,omitempty"`
	HeaderKey string `json:"headerKey,omitempty"`
}

// Schema is an SQL type.
type Schema struct {
	// Type is the type's name without parameters, such as "DECIMAL" or "ARRAY".
	Type   string  `json:"type"`
	Fields []Field `json:"fields"`
	// MemberSchema is the type of an ARRAY's elements or of a MAP's values.
	MemberSchema *Schema `json:"memberSchema"`
	// Parameters has the "precision" and "scale" of a DECIMAL.
	Parameters map[string]int `json:"parameters,omitempty"`
	// Addition: Text is the whole type as SQL.
	Text string `json:"text"`
}

// OffsetSummary is the position of one query in its source topics.
type OffsetSummary struct {
	// GroupID is the query's id. Queries use no consumer group.
	GroupID        string         `json:"groupId"`
	TopicSummaries []TopicOffsets `json:"topicSummaries"`
}

// TopicOffsets is a query's position in one topic.
type TopicOffsets struct {
	KafkaTopic string    `json:"kafkaTopic"`
	Offsets    []Offsets `json:"offsets"`
}

// Offsets is a query's position in one partition.
type Offsets struct {
	Partition      int32 `json:"partition"`
	LogStartOffset int64 `json:"logStartOffset"`
	LogEndOffset   int64 `json:"logEndOffset"`
	ConsumerOffset int64 `json:"consumerOffset"`
	// Addition: Lag is in records, or -1 if it is unknown.
	Lag int64 `json:"lag"`
}

// Query is a query in a list.
type Query struct {
	ID              string   `json:"id"`
	QueryString     string   `json:"queryString"`
	Sinks           []string `json:"sinks"`
	SinkKafkaTopics []string `json:"sinkKafkaTopics"`
	// QueryType is "PERSISTENT", "PUSH" or "PULL". A query over history is "PULL", and has Details.History.
	QueryType string `json:"queryType"`
	// State is "RUNNING", "PAUSED" or "ERROR". StatusCount maps it to 1.
	State       string         `json:"state"`
	StatusCount map[string]int `json:"statusCount"`
	Details
}

// Details are the additions to a query.
type Details struct {
	// Owner is the user with whose rights the query runs.
	Owner   string    `json:"owner,omitempty"`
	Created time.Time `json:"created,omitzero"`
	// History is set for a query over history, for which ksqlDB's clients know no type.
	History bool `json:"history,omitempty"`
	// Failure is the reason for the state "ERROR".
	Failure string `json:"failure,omitempty"`
	// Warning says why the query's results may be wrong, and what to do.
	Warning string `json:"warning,omitempty"`
	// Status is set by EXTENDED, and by EXPLAIN of a query's id.
	Status *Status `json:"status,omitempty"`
}

// Status is how far a query is.
type Status struct {
	Counters
	// Lag is the number of source records that are not processed, and InFlight that of the records
	// which are read but not yet in the sink.
	Lag      int64          `json:"lag"`
	InFlight int64          `json:"inFlight"`
	Topics   []TopicOffsets `json:"topics,omitempty"`
	// Errors has the latest problem of each task.
	Errors []string `json:"errors,omitempty"`
	// Tasks counts the query's tasks. UnknownTasks did not answer, and the other fields leave them out.
	Tasks        int `json:"tasks"`
	UnknownTasks int `json:"unknownTasks,omitempty"`
	// Nodes counts the tasks by the id of the node that runs them.
	Nodes       map[string]int `json:"nodes,omitempty"`
	DiskBytes   int64          `json:"diskBytes"`
	MemoryBytes int64          `json:"memoryBytes"`
	// BufferBytes and FixedBytes are a persistent query's memory besides its state, which is MemoryBytes.
	BufferBytes int64 `json:"bufferBytes,omitempty"`
	FixedBytes  int64 `json:"fixedBytes,omitempty"`
	// Suspended says where the query waits for a node that is short of memory.
	Suspended string `json:"suspended,omitempty"`
	// Rebuild says how far the query is with rebuilding its table, while that is under way.
	Rebuild string `json:"rebuild,omitempty"`
}

// QueryDescription describes a query. For EXPLAIN of a statement, ID is "" and State is null.
type QueryDescription struct {
	ID            string   `json:"id"`
	StatementText string   `json:"statementText"`
	QueryType     string   `json:"queryType"`
	Fields        []Field  `json:"fields"`
	Sources       []string `json:"sources"`
	Sinks         []string `json:"sinks"`
	ExecutionPlan string   `json:"executionPlan"`
	// Topology says where the tasks run.
	Topology             string            `json:"topology"`
	State                *string           `json:"state"`
	QueryErrors          []QueryError      `json:"queryErrors"`
	OverriddenProperties map[string]string `json:"overriddenProperties"`
	Details
}

// QueryError is the failure of a query, or the latest problem of one of its tasks.
type QueryError struct {
	ErrorMessage string `json:"errorMessage"`
	// Type is "UNKNOWN".
	Type string `json:"type"`
}
