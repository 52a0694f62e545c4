// Package item is a small key-value store for data that clients of other systems expect next to
// their streams, such as locks and consumer leases.
//
// Every write is a compare-and-swap on the item's version. A caller can therefore evaluate a
// condition on any node, and the write succeeds only if the item has not changed since. Items
// may expire, by log time.
package item
