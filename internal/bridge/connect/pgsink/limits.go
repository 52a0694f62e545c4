package pgsink

import "time"

const (
	// batchBytes is about the memory of a batch in the source's order. While a foreign key refuses it, that and
	// batch.size are doubled up to maxDoublings times.
	batchBytes   = 4 << 20
	maxDoublings = 5
	// leastRead is the number of records that a read for such a batch asks for at least.
	leastRead = 32

	// A held record is tried again after as long as it has waited, within these bounds.
	minHoldPause = 20 * time.Millisecond
	maxHoldPause = 2 * time.Second
	// holdReportTime is how long a record waits before the status says so.
	holdReportTime = 5 * time.Second
	// maxTolerantHold is how long a record waits before errors.tolerance gives it up. Then no record waits for the
	// same time, or each row without a parent would stall its partition.
	maxTolerantHold = 30 * time.Second
)
