// Package captured tests captured SQL tables and FLUSH name against a real PostgreSQL, which is the judge of every result.
// The broker, its connectors and its SQL engine run in the test's process, with default settings.
package captured
