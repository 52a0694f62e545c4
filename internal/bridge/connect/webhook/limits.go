package webhook

import "time"

const (
	// minSecretBytes is the shortest secret.
	minSecretBytes = 16
	// maxClockSkew is how far a signed time may be from the node's. It limits how long a recorded
	// request can be replayed.
	maxClockSkew = 5 * time.Minute
)
