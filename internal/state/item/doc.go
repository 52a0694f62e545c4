// Package item is a small key-value store for data that clients of other systems expect next to
// their streams, such as locks and consumer leases.
//
// A Put is a compare-and-swap on the item's version. A caller can therefore evaluate a
// condition on any node, and the write succeeds only if the item has not changed since. Items
// may expire, by log time.
//
// An item may also be a sorted set (ADR 29). A SetCommand changes single members, and is evaluated
// when it is applied, so concurrent commands never conflict. Each member has a page of its own.
// The members that it removes may go into a hold, from which they return unless the caller ends it.
//
// An Addition adds to the number in an item, and is also evaluated when it is applied (ADR 29).
//
// A Claim keeps a key free while a stream of the same name is created (ADR 29).
package item
