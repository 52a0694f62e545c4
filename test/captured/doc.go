// Package captured tests captured SQL tables and FLUSH name against a real PostgreSQL, which is the judge of every result.
// The random test and the recovery of a shard run the real binary. In the other tests the broker, its connectors and its
// SQL engine run in the test's process. Queries and connectors have their default settings.
package captured
