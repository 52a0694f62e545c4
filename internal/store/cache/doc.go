// Package cache keeps recently written ranges of data files in memory, in reference-counted
// chunks (ADR 16).
//
// The WAL assembles its frames in the open chunk (Begin) and writes from it, so caching them
// costs no copy. A rewrite of cached files caches its output too (Copy). The oldest records are
// evicted first.
//
// Three sizes bound the cache: Options.Least ≤ budget ≤ limit. The caller sets the limit
// according to free memory (SetLimit). The budget is how much memory may be in use now. Grow
// raises the budget after faulting the memory in, so that writers do not wait for page faults;
// Want raises it for a reader that is behind. The package has no goroutine and no clock.
package cache
