// Package lifecycle runs one small shop on real binaries through the events of a month, and has
// DuckDB judge its results after each. README.md says how to run it and how to add an event.
package lifecycle
