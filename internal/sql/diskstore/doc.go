// Package diskstore keeps a node's local store of SQL state in a Pebble database.
//
// The store is a cache of changelogs, which decides how it is run. It has no write-ahead log, so a
// crash takes it back to its last flush. And it is never repaired: after any error, including a
// full disk, its files are deleted and the next Open starts empty.
//
// Pebble ends the process, or retries forever, when a write fails. So it never sees such an error:
// its file system (fs.go) notes the failure, and from then on discards all writes and opens no file.
package diskstore
