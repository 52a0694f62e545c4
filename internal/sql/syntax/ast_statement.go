package syntax

import "time"

// Statement is a *Query, or a pointer to one of the types below.
type Statement interface {
	Node
	isStatement()
}

// Property is `name = value` in a WITH clause. No name occurs twice in a clause. A name in
// single quotes keeps its case in the properties of a connector only.
type Property struct {
	Pos
	Name  string
	Value *Literal
}

// ColumnRole says in which part of a record a column is.
type ColumnRole uint8

// The roles, by the words that follow a column's type.
const (
	ValueColumn      ColumnRole = iota
	KeyColumn                   // KEY
	PrimaryKeyColumn            // PRIMARY KEY
	HeadersColumn               // HEADERS
	HeaderColumn                // HEADER('key')
)

// ColumnDef declares a column. Header is the key of a HeaderColumn.
type ColumnDef struct {
	Name   Name
	Type   *Type
	Role   ColumnRole
	Header string
}

// Create is `CREATE [OR REPLACE] [SOURCE] STREAM|TABLE [IF NOT EXISTS] name [(columns)]
// [WITH (...)] [AS query | FROM CONNECTOR ...]`. With a Query it has no Columns. With a Query or a
// From, Source is not set.
type Create struct {
	Pos
	Table, OrReplace, Source, IfNotExists bool

	Name    Name
	Columns []ColumnDef
	With    []Property
	Query   *Query
	From    *FromConnector
}

// FromConnector is `FROM CONNECTOR connector TABLE 'table'`, which only a table can have.
type FromConnector struct {
	Pos
	Connector Name
	Table     string
}

// InsertSelect is `INSERT INTO target [WITH (...)] query`.
type InsertSelect struct {
	Pos
	Target Name
	With   []Property
	Query  *Query
}

// InsertValues is `INSERT INTO target [(columns)] VALUES (values)`.
type InsertValues struct {
	Pos
	Target  Name
	Columns []Name
	Values  []Expr
}

// Drop is `DROP STREAM|TABLE [IF EXISTS] name [DELETE TOPIC]`.
type Drop struct {
	Pos
	Table, IfExists, DeleteTopic bool

	Name Name
}

// Alter is `ALTER STREAM|TABLE name ADD [COLUMN] name type, ...`.
type Alter struct {
	Pos
	Table bool
	Name  Name
	Add   []ColumnDef
}

// AlterQuery is `ALTER QUERY id OWNER TO user`. Owner keeps its case, quoted or not.
type AlterQuery struct {
	Pos
	ID    Name
	Owner string
}

// CreateType is `CREATE TYPE [IF NOT EXISTS] name AS type`.
type CreateType struct {
	Pos
	IfNotExists bool
	Name        Name
	Type        *Type
}

// DropType is `DROP TYPE [IF EXISTS] name`.
type DropType struct {
	Pos
	IfExists bool
	Name     Name
}

// Control is `verb id` or `verb ALL`, where Verb is "TERMINATE", "PAUSE" or "RESUME".
type Control struct {
	Pos
	Verb string
	All  bool
	ID   Name
}

// Show is SHOW or LIST, and also `DESCRIBE STREAMS|TABLES`.
type Show struct {
	Pos
	// What is "STREAMS", "TABLES", "TOPICS", "QUERIES", "FUNCTIONS", "TYPES", "PROPERTIES",
	// "VARIABLES", "CONNECTORS" or "CONNECTOR PLUGINS".
	What string
	// Only is "SOURCE" or "SINK" if the list of connectors is restricted.
	Only string
	// All is set for SHOW ALL TOPICS, and Describe if the statement began with DESCRIBE.
	All, Extended, Describe bool
}

// Describe is `DESCRIBE name [EXTENDED]` or `DESCRIBE EXTENDED name`.
type Describe struct {
	Pos
	Name     Name
	Extended bool
}

// DescribeFunction is `DESCRIBE FUNCTION name`.
type DescribeFunction struct {
	Pos
	Name Name
}

// Explain is `EXPLAIN statement` or, if Statement is nil, `EXPLAIN id`.
type Explain struct {
	Pos
	Statement Statement
	ID        Name
}

// Print is `PRINT topic [FROM BEGINNING] [INTERVAL n] [LIMIT n]`. Topic keeps its case, quoted
// or not. Interval is at least 1.
type Print struct {
	Pos
	Topic         string
	FromBeginning bool
	Interval      int64
	Limit         *int64
}

// Refresh is `REFRESH name [WITH (...)]`.
type Refresh struct {
	Pos
	Name Name
	With []Property
}

// Set is `SET 'name' = 'value'` or, with Unset, `UNSET 'name'`.
type Set struct {
	Pos
	Name, Value string
	Unset       bool
}

// Define is `DEFINE name = 'value'` or, with Undefine, `UNDEFINE name`. Name keeps its case.
type Define struct {
	Pos
	Name, Value string
	Undefine    bool
}

// RunScript is `RUN SCRIPT 'path'`, which only a client executes.
type RunScript struct {
	Pos
	Path string
}

// Flush is `FLUSH [name]`. Without a name, Name.Text is "".
type Flush struct {
	Pos
	Name Name
}

// CreateConnector is `CREATE SOURCE|SINK CONNECTOR [IF NOT EXISTS] name WITH (...)`.
type CreateConnector struct {
	Pos
	Sink, IfNotExists bool

	Name Name
	With []Property
}

// DropConnector is `DROP CONNECTOR [IF EXISTS] name`.
type DropConnector struct {
	Pos
	IfExists bool
	Name     Name
}

// DescribeConnector is `DESCRIBE CONNECTOR name`.
type DescribeConnector struct {
	Pos
	Name Name
}

// AssertTopic is `ASSERT [NOT EXISTS] TOPIC name [WITH (...)] [TIMEOUT duration]`. Topic keeps
// its case, quoted or not.
type AssertTopic struct {
	Pos
	NotExists bool
	Topic     string
	With      []Property
	Timeout   *time.Duration
}

// AssertSchema is `ASSERT [NOT EXISTS] SCHEMA [SUBJECT name] [ID n] [TIMEOUT duration]`, with
// at least one of subject and id. Subject keeps its case, quoted or not.
type AssertSchema struct {
	Pos
	NotExists bool
	Subject   string
	ID        *int64
	Timeout   *time.Duration
}

// AssertValues is `ASSERT VALUES source [(columns)] VALUES (values)` in a test file or, with
// Tombstone, `ASSERT NULL VALUES source [(columns)] KEY (values)`.
type AssertValues struct {
	Pos
	Tombstone bool
	Source    Name
	Columns   []Name
	Values    []Expr
}

// AssertRelation is `ASSERT STREAM|TABLE name [(columns)] [WITH (...)]` in a test file.
type AssertRelation struct {
	Pos
	Table   bool
	Name    Name
	Columns []ColumnDef
	With    []Property
}

func (*Query) isStatement()             {}
func (*Create) isStatement()            {}
func (*InsertSelect) isStatement()      {}
func (*InsertValues) isStatement()      {}
func (*Drop) isStatement()              {}
func (*Alter) isStatement()             {}
func (*AlterQuery) isStatement()        {}
func (*CreateType) isStatement()        {}
func (*DropType) isStatement()          {}
func (*Control) isStatement()           {}
func (*Refresh) isStatement()           {}
func (*Show) isStatement()              {}
func (*Describe) isStatement()          {}
func (*DescribeFunction) isStatement()  {}
func (*Explain) isStatement()           {}
func (*Print) isStatement()             {}
func (*Set) isStatement()               {}
func (*Define) isStatement()            {}
func (*RunScript) isStatement()         {}
func (*Flush) isStatement()             {}
func (*CreateConnector) isStatement()   {}
func (*DropConnector) isStatement()     {}
func (*DescribeConnector) isStatement() {}
func (*AssertTopic) isStatement()       {}
func (*AssertSchema) isStatement()      {}
func (*AssertValues) isStatement()      {}
func (*AssertRelation) isStatement()    {}
