// Package blockcache keeps blocks of the bucket's objects on the local disk, one file each, and
// evicts the least recently used ones.
//
// The cache is disposable. Its files are never synced, its index exists only in memory, and no
// failure is an error: the block is then not cached. Callers must verify the bytes that they get.
package blockcache
