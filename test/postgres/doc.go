// Package postgres tests the PostgreSQL connectors of the real binary against a real PostgreSQL.
package postgres
