// Package parquetfile writes values of Connect's data model as Parquet, in two steps:
//
//	value ─► Table.AppendRow ─► rows, as bytes ─► Table.Write ─► a Parquet file
//
// The first step finds every value that does not fit its schema, and its result can wait on disk.
// Only the second needs the memory of a row group, so many files can be open at once.
//
// The files use the encodings that every reader knows: plain values in data pages of version 1.
package parquetfile
