package oauth

import "time"

const (
	// maxKeyAge is how long a key set is used before a login reloads it, and so how long a
	// key that the provider has withdrawn is still accepted.
	maxKeyAge = 5 * time.Minute
	// reloadPause is the least time between two loads: anybody can present a token with an
	// unknown key id, and must not be able to flood the provider that way.
	reloadPause = 5 * time.Second
	// fetchTime bounds one request to the provider, and maxKeySet its answer, in bytes.
	fetchTime = 5 * time.Second
	maxKeySet = 1 << 20
	// clockSkew is how far the provider's clock may be ahead (Kafka's default).
	clockSkew = 30 * time.Second
)
