package federation

import "time"

const (
	// minDelay is the least time between a failure and the next try.
	minDelay = 100 * time.Millisecond
	// tidyTime is the timeout for deleting a removed link's upstream queue.
	tidyTime = 5 * time.Second
	// checkEvery is how often upstream bindings are redeclared, in case the exchange was
	// deleted. RabbitMQ uses the same interval.
	checkEvery = 90 * time.Second
	// The pause between two reconciliations is at least minRest, and at least restShare times
	// the duration of the previous reconciliation. This bounds the CPU time spent reconciling.
	minRest   = 10 * time.Millisecond
	restShare = 20
	// policiesAtOnce is the number of queues per policy lookup in the metadata group.
	policiesAtOnce = 256
	// maxName is AMQP's maximum name length, in bytes.
	maxName = 255
)
