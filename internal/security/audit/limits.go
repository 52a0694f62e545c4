package audit

import "time"

const (
	// Within one window, each distinct refusal is logged once, up to maxRefusals in total.
	window      = 10 * time.Second
	maxRefusals = 1000
	// maxField bounds one field of a line, in bytes.
	maxField = 1 << 10

	// firstDelay and maxDelay bound the delay of the answer to a failed login. An address
	// starts over after failureMemory without a failure; maxAddresses are remembered.
	firstDelay    = 100 * time.Millisecond
	maxDelay      = 3200 * time.Millisecond
	failureMemory = 10 * time.Minute
	maxAddresses  = 1 << 14
)
