package storage

// OffsetsFile is the file in a data folder that lists the offset at which each partition has continued after the
// folder was restored or recovered.
const OffsetsFile = "continued-offsets.csv"

// ReusedOffsets returns the warning for a cluster that has gone back in time. The server cannot tell a position from
// before that from a later one, so only the operator can correct it. The argument says where OffsetsFile is.
func ReusedOffsets(file string) string {
	return "the offsets of lost records are assigned again, so a reader that continues from a higher offset skips records: " +
		"restart all clients, and move such readers back to the offsets in " + file
}
