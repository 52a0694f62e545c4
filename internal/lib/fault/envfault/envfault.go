// Package envfault lists bugs that are deliberately planted in a real server, to check that test/lifecycle
// and test/captured find them. With the build tag "envfault", the variable PLANTED_BUG switches one on.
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
	// SkipTombstones sweeps the keys that a generation lacks without deleting their rows from the table (sql/exec).
	SkipTombstones Bug = "skip-tombstones"
	// EndGenerationEarly takes a snapshot for complete as soon as it begins (sql/exec).
	EndGenerationEarly Bug = "end-generation-early"
	// LoseLargeValue writes NULL for a large value that an update has left unchanged (sql/exec).
	LoseLargeValue Bug = "lose-large-value"
	// FlushSkipsCatalog completes a source's flush without comparing the catalog (bridge/connect/pgcdc).
	FlushSkipsCatalog Bug = "flush-skips-catalog"
	// EmptiedSumIsZero gives 0 for a sum whose values were all retracted, with the semantics postgres (sql/function).
	EmptiedSumIsZero Bug = "emptied-sum-is-zero"
	// NotInFindsNull makes IN false instead of NULL, with the semantics postgres (sql/expr).
	NotInFindsNull Bug = "not-in-finds-null"
)
