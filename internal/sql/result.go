package sql

import (
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/cluster/rpc"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Result is the outcome of a statement that is not a SELECT or a PRINT.
type Result struct {
	// Text is the statement as the user wrote it.
	Text     string
	Warnings []string
	// Answer is never nil.
	Answer Answer
}

// Answer is a pointer to one of these types:
//
//	Command       CREATE, REFRESH, INSERT INTO ... SELECT, ALTER, DROP, TERMINATE, PAUSE, RESUME, FLUSH
//	Done          INSERT INTO ... VALUES, SET, UNSET, DEFINE, UNDEFINE
//	RelationList  SHOW STREAMS, SHOW TABLES, DESCRIBE STREAMS, DESCRIBE TABLES
//	Relation      DESCRIBE name
//	QueryList     SHOW QUERIES
//	Query         EXPLAIN
//	TopicList     SHOW TOPICS
//	FunctionList  SHOW FUNCTIONS
//	Function      DESCRIBE FUNCTION
//	TypeList      SHOW TYPES
//	PropertyList  SHOW PROPERTIES
//	VariableList  SHOW VARIABLES
//	Assertion     ASSERT TOPIC, ASSERT SCHEMA
//
//	ConnectorChange     CREATE CONNECTOR, DROP CONNECTOR
//	ConnectorList       SHOW CONNECTORS
//	Connector           DESCRIBE CONNECTOR
//	ConnectorClassList  SHOW CONNECTOR PLUGINS
//
// Lists are sorted by name, and contain only what the principal may describe.
type Answer interface{ isAnswer() }

// Command reports a change. The change is committed, and all reachable nodes have applied it.
type Command struct {
	// ID is "kind/`name`/action", such as "stream/`ORDERS`/create" or "terminate/CSAS_A_1/execute".
	ID string
	// Message is a sentence for the user, such as "Stream ORDERS created.".
	Message string
	// QueryID names the persistent query that was created or replaced, or is "".
	QueryID string
	// Sequence is the tenant's revision after the change. It never falls.
	Sequence uint64
	// Skipped is set if IF EXISTS or IF NOT EXISTS made the statement do nothing. Message says why.
	Skipped bool
}

// Done reports a statement that has nothing to show.
type Done struct {
	// Message is a sentence for the user.
	Message string
}

// RelationList lists either streams or tables.
type RelationList struct {
	Tables bool
	// Described is set if the statement asked for descriptions: with EXTENDED, or with DESCRIBE.
	Described bool
	Relations []*Relation
}

// Relation describes a stream or a table.
type Relation struct {
	// Relation is the definition: name, topic, columns, formats and statement. It is read-only.
	*plan.Relation
	// Owner is "" if an anonymous client created the relation.
	Owner string
	// Log describes the relation's topic. Its Kind is "" if the topic has been deleted.
	Log Topic
	// Readers and Writers are the persistent queries that use the relation. Any of them but the
	// one that was created with the relation prevents DROP.
	Readers, Writers []*Query
	// Extended is set by EXTENDED. The queries then have a Status.
	Extended bool
}

// TopicList lists topics, queues and streams.
type TopicList struct {
	Extended bool
	Topics   []Topic
}

// Topic describes any log that KAFKA_TOPIC can name.
type Topic struct {
	Name string
	// Kind is "topic", "queue" or "stream".
	Kind                 string
	Partitions, Replicas int
	// Records is the number of offsets between the starts and the ends of the partitions, at this node.
	Records int64
}

// QueryList lists the persistent queries of the tenant, and the queries that its clients wait for at any node.
type QueryList struct {
	// Extended is set by EXTENDED. The queries then have a Status.
	Extended bool
	Queries  []*Query
}

// State is the state of a query, named as ksqlDB's clients expect.
type State string

// The states.
const (
	Running State = "RUNNING"
	Paused  State = "PAUSED"
	Failed  State = "ERROR"
)

// Query describes a query. For EXPLAIN of a statement, only Text, Plan and the fields that
// describe the plan are set.
type Query struct {
	ID string
	// Text is the statement that created the query.
	Text string
	// Plan is read-only. Its Mode says whether the query is persistent. It is nil only for a stored
	// plan that this program cannot read; Failure then says why. For a client's query at another node it
	// has only its Mode.
	Plan *plan.Plan
	// PlanText is the plan as EXPLAIN prints it.
	PlanText string
	// Columns are those of the sink, or of the client's rows. Part is plan.PartKey or plan.PartValue.
	Columns []plan.Column
	// Sources names the streams and tables that the query reads. Sink and SinkTopic are "" for a
	// query that a client waits for.
	Sources         []string
	Sink, SinkTopic string
	// Properties are those that the query honours, as its session had set them.
	Properties map[string]string

	State State
	// Failure is the reason for the state Failed.
	Failure string
	// Warning says why the results of a persistent query may be wrong or are held back, and what to do. It is usually "".
	Warning string
	// Lost is set if the Warning is about results that are missing or wrong.
	Lost bool
	// IncompleteTable is set if the Warning is only about what a table's topic lacks: merged changes, or large values.
	IncompleteTable bool
	// LateRows counts the rows that were late for a window, a join or a joined table's past since a user last accepted
	// the results, even if they are too few or too slightly late for a Warning. It and Hold come with a
	// persistent query's Status.
	LateRows int64
	// Undecodable counts the records that could not be decoded or had a bad timestamp since then, unless a dead-letter
	// topic has them.
	Undecodable int64
	// Hold is nil unless the query's results wait for a writer that keeps rows back.
	Hold *Hold
	// Owner is the user with whose rights the query runs, or "" for an anonymous client.
	Owner   string
	Created time.Time
	// Status is nil unless the statement has EXTENDED or is an EXPLAIN of a running query.
	Status *Status
}

// Status is how far a query is. For a persistent query it is as of the tasks' last commits, and
// the same at every node.
type Status struct {
	// Counters counts records in and out, and dropped rows by reason, since the query was created.
	Counters exec.Counters
	// Lag is the sum of the known lags of Partitions, in records.
	Lag int64
	// Partitions lists the source partitions of a persistent query, by topic and number.
	Partitions []PartitionStatus
	// InFlight is the number of records in inboxes and outboxes: read, but not yet in the sink.
	InFlight int64
	// Rebuild says how far the query is with rebuilding its table. It is "" unless that is under way.
	Rebuild string
	// Errors has the latest problem of each task that has had one, without repeats.
	Errors []string
	// Tasks counts the query's tasks, and Unknown those whose shard did not answer. The other
	// fields leave those out.
	Tasks, Unknown int
	// Nodes counts the tasks by the node that runs them.
	Nodes map[record.NodeID]int
	// DiskBytes is the size of the query's changelogs, inboxes and outboxes, on each replica.
	DiskBytes int64
	// MemoryBytes is the query's share of sql.memory, summed over the nodes that run it and answer.
	MemoryBytes int64
	// BufferBytes, FixedBytes and Suspended are a persistent query's job.Usage, from the same nodes.
	BufferBytes, FixedBytes int64
	Suspended               string
	// missing lists the nodes that the figures of memory leave out.
	missing rpc.Missing
}

// PartitionStatus is a query's position in one source partition.
type PartitionStatus struct {
	// Relation is the stream or table as which the query reads the topic.
	Relation, Topic string
	Partition       int32
	// Next is the first offset that the query has not processed. Start and End bound the partition.
	Start, Next, End record.Offset
	// Lag is the number of offsets left to process, or -1 if that is unknown.
	Lag int64
}

// FunctionList lists the functions.
type FunctionList struct{ Functions []*function.Function }

// Function describes one function.
type Function struct{ *function.Function }

// TypeList lists the types that CREATE TYPE has named.
type TypeList struct{ Types []types.Field }

// PropertyList lists the honoured properties, and any others that the session has set.
type PropertyList struct{ Properties []Property }

// Property is a property with the value that it has in a session.
type Property struct {
	Name, Value string
	// Default is the value without SET. It is "" if there is none, or if it depends on the statement.
	Default string
	// Set says that the session has set the property.
	Set bool
}

// VariableList lists the session's variables.
type VariableList struct{ Variables []Variable }

// Variable is a name that DEFINE has given a value.
type Variable struct{ Name, Value string }

// Assertion reports an ASSERT that holds. One that does not hold is an error.
type Assertion struct {
	// Topic is set for ASSERT TOPIC. For ASSERT SCHEMA, Subject or ID or both are set.
	Topic, Subject string
	ID             *int64
	// Exists is false for ASSERT NOT EXISTS.
	Exists bool
}

// ConnectorChange reports a new or a dropped connector. It has only a Message if IF EXISTS or IF NOT EXISTS
// made the statement do nothing.
type ConnectorChange struct {
	// Message is a sentence for the user.
	Message string
	Created *rest.Connector
	Dropped string
}

// ConnectorList lists connectors.
type ConnectorList struct{ Connectors []rest.Status }

// Connector describes a connector, without its settings.
type Connector struct {
	rest.Status
	// Topics are those that the connector uses, and Relations the streams and tables over them.
	Topics    []string
	Relations []*Relation
}

// ConnectorClassList lists the classes of connectors.
type ConnectorClassList struct{ Classes []rest.Plugin }

func (*ConnectorChange) isAnswer()    {}
func (*ConnectorList) isAnswer()      {}
func (*Connector) isAnswer()          {}
func (*ConnectorClassList) isAnswer() {}

func (*Command) isAnswer()      {}
func (*Done) isAnswer()         {}
func (*RelationList) isAnswer() {}
func (*Relation) isAnswer()     {}
func (*QueryList) isAnswer()    {}
func (*Query) isAnswer()        {}
func (*TopicList) isAnswer()    {}
func (*FunctionList) isAnswer() {}
func (*Function) isAnswer()     {}
func (*TypeList) isAnswer()     {}
func (*PropertyList) isAnswer() {}
func (*VariableList) isAnswer() {}
func (*Assertion) isAnswer()    {}
