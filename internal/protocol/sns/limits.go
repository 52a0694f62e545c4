package sns

// Limits, as Amazon has them.
const (
	maxBatch   = 10  // messages in a PublishBatch
	maxEntryID = 80  // characters of a batch entry's id
	maxListed  = 100 // topics or subscriptions in a page
)

// forwardAttempts is how often a request is forwarded before it fails. One election can use up two attempts.
const forwardAttempts = 4
