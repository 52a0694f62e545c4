// Package pgoutput decodes PostgreSQL's logical replication stream: the contents of the CopyData
// messages, with version 1 of the protocol of the plug-in pgoutput.
//
//	Begin  [Origin]  { [Relation]  Insert | Update | Delete | Truncate }  Commit
//
// Transactions come whole, in the order of their commits. A Relation precedes a table's first change
// on each connection, and its first change after the table was altered. A Keepalive may come at any
// time. Decoding a change allocates nothing.
package pgoutput
