// Package schemacmd has the command schema and its client of a schema registry. It also encodes and decodes
// records by their schemas, for produce and consume.
package schemacmd
