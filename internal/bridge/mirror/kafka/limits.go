package kafka

import "time"

const (
	// callTimeout bounds a call with all its requests, and connectTimeout a TLS handshake.
	callTimeout    = 30 * time.Second
	connectTimeout = 10 * time.Second
	// fetchWait is how long the source holds a fetch that has no records.
	fetchWait = 500 * time.Millisecond
	// maxResponseBytes bounds one response, and so the largest batch that can be copied.
	maxResponseBytes = 100 << 20
	// namesPerRequest bounds the topics or groups that one request asks about.
	namesPerRequest = 500
)
