package audit

import "time"

const (
	// Within one window, each distinct refusal is logged once, up to maxRefusals in total.
	window      = 10 * time.Second
	maxRefusals = 1000
	// maxField bounds one field of a line, in bytes.
	maxField = 1 << 10

	// firstDelay and maxDelay bound the delay before a failed login is answered. An address's
	// delay resets to firstDelay after failureMemory without a failed login. At most
	// maxAddresses addresses are tracked.
	firstDelay    = 100 * time.Millisecond
	maxDelay      = 3200 * time.Millisecond
	failureMemory = 10 * time.Minute
	maxAddresses  = 1 << 14
)
