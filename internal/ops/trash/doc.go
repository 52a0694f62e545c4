// Package trash has the operations on deleted topics, queues and streams: listing, restoring and erasing them. It
// also says beforehand what a deletion would do.
package trash
