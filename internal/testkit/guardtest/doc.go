// Package guardtest runs every operation of every protocol against a whole server (test-only):
// as a user without permissions, as one who may only describe, with access rules on each name of a
// topic, with permissions revoked while the operation waits or reads, with oversized and
// unfinished requests, and at a node that sheds its clients.
//
// Operations come from the protocols' own tables, directly or through the lists in
// internal/testkit/compat, and requests are generated from their schemas. A new operation is
// therefore covered without a change to this package. If it needs no permission, it must be
// added to its protocol's pattern protocol.open.
package guardtest
