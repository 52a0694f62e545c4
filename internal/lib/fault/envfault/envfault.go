// Package envfault lists bugs that are deliberately planted in a real server, to check that
// test/lifecycle finds them. With the build tag "envfault", the variable PLANTED_BUG switches one on.
// Without the tag, On is constant false and the compiler removes them.
//
// They are not in package fault, because its tag rebuilds nearly every package.
package envfault

// Bug is a planted bug. Each constant's comment names the package that contains it.
type Bug string

// The bugs.
const (
	// DropRow skips one record of each topic (bridge/connect/pgsink).
	DropRow Bug = "drop-row"
	// DoubleRow writes one record of each topic twice (bridge/connect/s3sink).
	DoubleRow Bug = "double-row"
	// HealthStaysOK reports every health check as ok (ops).
	HealthStaysOK Bug = "health-stays-ok"
)
