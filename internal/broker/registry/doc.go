// Package registry is the broker's schema registry. It parses schemas, checks their
// compatibility and proposes the commands of package subject, which holds the state.
//
// Any node serves. Reads use the node's own snapshot, so a known id is found without a majority.
// Before a read reports that something does not exist, it waits for the metadata barrier and
// looks again: a consumer may meet an id milliseconds after another node has assigned it.
//
// A change is planned on the caller's goroutine, never on a loop:
//
//	barrier → read a snapshot → parse and check → propose with the revisions read
//	   ↑                                                  │ ErrConflict
//	   └──────────────────────────────────────────────────┘
//
// Methods of Tenant neither resolve aliases nor check permissions. Callers that act for a client
// first call Tenant.Resolve and Tenant.Authorize. Only the methods that change associations take a
// principal, because the state decides which subjects they affect.
package registry
