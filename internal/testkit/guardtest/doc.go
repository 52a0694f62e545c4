// Package guardtest walks every operation of every protocol against a whole server (test-only):
// as a user without rights, with rules on each name of a topic, with rights withdrawn while it
// waits, and with oversized and unfinished requests.
//
// Operations come from the protocols' own tables, directly or through the lists in
// internal/testkit/compat, and requests are generated from their shapes. A new operation is therefore
// covered without a change here. If it needs no permission, it must be named in its
// protocol's list of open operations.
package guardtest
