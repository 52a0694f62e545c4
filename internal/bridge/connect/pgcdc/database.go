package pgcdc

import (
	"context"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/pgoutput"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgvalue"
)

// LSN is a position in the database's log.
type LSN = pgoutput.LSN

// Database is a session with a database, for one slot and one publication. It is not safe for
// concurrent use. Its errors are marked with plugin.Temporary if they may pass.
type Database interface {
	Catalog
	Slots
	Snapshots
	Stream
	Close()
}

// Catalog describes the database, and changes the publication.
type Catalog interface {
	// Server describes the server.
	Server(ctx context.Context) (Server, error)
	// Publication describes the publication, and lists the tables that it could have. viaRoot applies
	// if the publication does not exist.
	Publication(ctx context.Context, viaRoot bool) (Publication, error)
	// Publish adds tables to a publication, and first creates it as p describes it if it does not exist.
	Publish(ctx context.Context, p Publication, tables []Table) error
	// SetIdentity sets the replica identity of a table or its partitions, unless their updates would then fail.
	// After an error, the session must be closed.
	SetIdentity(ctx context.Context, table Table, identity string) error
	// Describe returns a table's columns and key as they are now, and nothing if it has been dropped.
	Describe(ctx context.Context, table uint32) (Description, error)
	// Written reports whether a row has been inserted into a table or its partitions, even by an aborted transaction.
	Written(ctx context.Context, table uint32) (bool, error)
	// Traces returns what has happened to the publication and to tables or partitions. The slot and the publication must exist.
	Traces(ctx context.Context, tables []Table) (Traces, error)
	// End returns an LSN after all commits so far, which the stream reaches without further writes.
	End(ctx context.Context) (LSN, error)
	// Type describes a column's type.
	Type(ctx context.Context, oid uint32, modifier int32) (*pgvalue.Type, error)
}

// Slots manages the replication slot.
type Slots interface {
	// Slot returns the slot, or nil.
	Slot(ctx context.Context) (*Slot, error)
	// CreateSlot creates the slot and returns its position. It waits for the transactions that are
	// running. The next BeginSnapshot shows the database as of that position.
	CreateSlot(ctx context.Context) (LSN, error)
	// Evict ends the session of the slot's reader, and waits briefly for its end.
	Evict(ctx context.Context, slot *Slot) error
}

// Snapshots reads tables.
type Snapshots interface {
	// BeginSnapshot starts a consistent view of the tables. Every change that the view lacks will be
	// in the stream, if the tables were published before this call.
	// end is after the commits of all transactions that the snapshot shows, and the stream reaches it without further writes.
	BeginSnapshot(ctx context.Context, tables []Table) (end LSN, err error)
	// Read passes each row to visit, which must not keep it. Rows come in the order of the key, and after
	// the given key unless that is nil. Without a key, all rows come in any order. It leaves out the rows
	// that the publication's filter excludes.
	Read(ctx context.Context, table Table, columns, key, after []string, visit func(row [][]byte) error) error
	// Shown returns the transactions that the view shows.
	Shown(ctx context.Context) (Shown, error)
	EndSnapshot(ctx context.Context) error
	// Sample looks at the first rows of a table that has got a new file since the transaction xid.
	Sample(ctx context.Context, table Table, xid uint32) (Sample, error)
	// Oldest returns the text of a column in the oldest of a table's first rows, or nil for NULL. known is false if there
	// is no such row or column, or if the user may not read it.
	Oldest(ctx context.Context, table uint32, column string) (text []byte, known bool, _ error)
	// Lookup returns columns of the row with a key, as of the stream's current transaction or later. It
	// returns nil if the row or a column no longer exists, or if the user may not read them.
	Lookup(ctx context.Context, table uint32, columns, key []string, values [][]byte) ([][]byte, error)
}

// Stream reads the slot.
type Stream interface {
	// Start takes the slot, and asks for the transactions that commit at or after an LSN.
	Start(ctx context.Context, from LSN) error
	// Receive returns the next message, which is valid until the next call, or nil if there is none
	// within the given time. With no time it returns only what has already been read from the network.
	Receive(wait time.Duration) (*pgoutput.Message, error)
	// Interrupter follows Start. Its result ends the wait of the current or the next Receive. Any goroutine may call
	// it, also after Stop.
	Interrupter() func()
	// Confirm lets the database free its log before an LSN, which may be 0, and shows that the reader is alive.
	Confirm(upTo LSN, askReply bool) error
	// Stop ends the stream, so that another can start. The server frees the slot a moment later.
	Stop()
}

// Server describes a server and the rights of the session's user.
type Server struct {
	// Version is as in server_version_num.
	Version int
	// System identifies the cluster; its physical copies have the same. End is the end of its log.
	// Both are 0 unless the user may replicate, and then ReplicationError says why.
	System           uint64
	End              LSN
	ReplicationError error
	// Timelines has the timelines that have led to the server's, and then that one. It is nil if System is 0.
	Timelines []Timeline
	// Logical says that wal_level is logical.
	Logical, Standby bool
	FreeSlots        int
	// MayCreate says that the user may create a publication.
	MayCreate bool
}

// Publication is a publication, and the tables that it could have.
type Publication struct {
	Exists bool
	// Ours says that a connector has created it, and Owned that the user may change it.
	Ours, Owned bool
	AllTables   bool
	// ViaRoot says that changes of partitions appear as changes of their partitioned table.
	ViaRoot bool
	// Omits has the operations that it does not publish, as in skipped.operations.
	Omits []string
	// Tables are in the order of their schemas and names.
	Tables []Table
	// Partitions has the partitions with rows of each partitioned table, if ViaRoot is set.
	Partitions map[uint32][]Table
	// Indexes has the unique indexes of tables and partitions, by their OIDs.
	Indexes map[uint32][]UniqueIndex
	// Children has the tables that inherit from each table, also indirectly, with only their OIDs and names.
	Children map[uint32][]Table
	// Generated has the generated columns of each table that the stream lacks, unless a column list has left them out.
	Generated map[uint32][]GeneratedColumn
	// Version changes when the publication is created again, and when its parameters or its owner are set.
	Version string
	// Superuser says that the user may publish all tables. WithoutIdentity names a table of the database whose
	// updates fail under such a publication, if there is one.
	Superuser       bool
	WithoutIdentity string
	// HiddenIdentity names a table of the database for which Table.HidesIdentity holds, if there is one.
	HiddenIdentity string
	// The description shows all transactions before Horizon, and none that commits after End.
	Horizon uint32
	End     LSN
	// Unstarted is the first transaction id that had not been assigned when the description was complete.
	Unstarted uint32
	// SchemasPublished has the transactions that have put schemas into the publication.
	SchemasPublished []uint32
}

// GeneratedColumn is a generated column that a publication lacks.
type GeneratedColumn struct {
	Name string
	// Publishable says that the publication's parameter publish_generated_columns can add it.
	Publishable bool
}

// Table is a table that a publication could have.
type Table struct {
	OID          uint32
	Schema, Name string
	Partitioned  bool
	Unlogged     bool
	Published    bool
	// HasIdentity says that the table can be updated while it is published.
	HasIdentity     bool
	Readable, Owned bool
	IsPartition     bool
	// HidesIdentity says that its updates fail nevertheless, because its identity has a generated column that is not published.
	HidesIdentity bool
	// Identity is DEFAULT, FULL, or INDEX and a name. For a partitioned table it lists those of the partitions.
	Identity string
	// Partition, unless it is 0, limits a partitioned table to the partition with that OID. Unlogged, which
	// then includes foreign tables, and History are the partition's. PartitionName is SQL.
	Partition     uint32
	PartitionName string
	History
}

// History has the traces of what may have interrupted a table's stream.
type History struct {
	// Membership changes when the table has left the publication, even briefly, and with its row filter and
	// column list.
	Membership string
	// Created is the transaction that has created the table, or 0 if it may have been renamed or rewritten since.
	Created uint32
	// SchemaPublished is the transaction that has put the table's schema into the publication, or 0.
	SchemaPublished uint32
	// Attached is the transaction that has attached a partition. Native says that the partition, and each one
	// above it, was created by PARTITION OF and never detached.
	Attached uint32
	Native   bool
	Storage  Storage
}

// Storage identifies where a table's rows are. File and Toast are 0 for a table that cannot be made unlogged.
type Storage struct {
	// File is pg_class.relfilenode, and Toast the OID of the TOAST table or 0.
	File, Toast uint32
	// ChangedBy is the last transaction that has changed the table's row in pg_class.
	ChangedBy uint32
}

// String returns the name that filters match.
func (t Table) String() string { return t.Schema + "." + t.Name }

// Traces shows what has happened in a database since pg_upgrade has created it.
type Traces struct {
	// SlotStart is the slot's catalog_xmin. The transactions before it had ended at the slot's position.
	SlotStart uint32
	// Published is the transaction that has created or last altered the publication.
	Published uint32
	// Rejoined has the tables and partitions whose History.Membership can have changed since SlotStart.
	Rejoined []uint32
	// Committed counts the committed inserts, updates and deletes of each table and partition that is published without
	// a row filter. The counts can only be too low: they are the server's statistics, and start anew at each ANALYZE.
	// Its other statistics include rollbacks, so they are no evidence of a missed change.
	Committed map[uint32]int64
	// End is after the commits of the rows that are counted, and the stream reaches it without further writes.
	End LSN
}

// Shown is a set of committed transactions: those before Next, except the Running ones.
type Shown struct {
	Next    uint32
	Running map[uint32]bool
}

// Sample says how rows have come into a table's new file.
type Sample struct {
	// Older says that a row is from before the given transaction. VACUUM FULL and CLUSTER keep the rows'
	// transactions, while a rewrite by ALTER TABLE gives every row its own.
	Older bool
	// Copied says that a row was written by Storage.ChangedBy no later than it changed pg_class, as in a rewrite. The
	// rows that follow a TRUNCATE are written after that.
	Copied bool
}

// Description has the columns and keys of a table.
type Description struct {
	// Columns are in the table's order. Those that the stream lacks are left out: those outside the publication's
	// column list, and generated ones that it does not publish.
	Columns []Column
	// PrimaryKey is in the order of the key. IdentityKey is the index of the replica identity, if the
	// table names one.
	PrimaryKey, IdentityKey []string
	FullIdentity            bool
	Indexes                 []UniqueIndex
	// Files changes when the table or one of its partitions is rewritten.
	Files uint32
}

// UniqueIndex is a unique index of whole columns and all rows.
type UniqueIndex struct {
	// ID is the OID of the index's constraint, or else its own.
	ID      uint32
	Columns []string
	// Identity says that REPLICA IDENTITY USING INDEX names it.
	Primary, Identity bool
	// Two rows can have the same values within a transaction if it is Deferrable, and permanently if a column is Nullable.
	Deferrable, Nullable bool
	// Added is the transaction that has created or last altered it, or 0 if that has created the table too.
	Added uint32
}

// Column is a column of a table.
type Column struct {
	pgoutput.Column
	NotNull bool
	// Default is an expression in SQL, or empty.
	Default string
	// Number is pg_attribute.attnum, which rises with each added column.
	Number int
	// Initial is the text of the value that ADD COLUMN has given the rows, if HasInitial. A rewrite of the table forgets it.
	Initial    string
	HasInitial bool
	// Computed says that rows get values which Default does not show, as in generated and identity columns.
	Computed bool
}

// Slot is a replication slot.
type Slot struct {
	// Usable says that it is a slot for pgoutput in this database.
	Usable bool
	// Lost says that the server has invalidated it.
	Lost bool
	// Unguarded says that it is a failover slot, that a standby may copy it, and that it waits for no standby.
	Unguarded bool
	// Confirmed is 0 while the slot is being created.
	Confirmed     LSN
	RetainedBytes int64
	// Reader is the process that holds the slot, or 0, and Application its application name.
	Reader      int
	Application string
}
