package mismatch

import "time"

const (
	// A Screen logs each pair of host and protocol once per logPeriod, and at most maxLogged pairs.
	logPeriod = time.Hour
	maxLogged = 20
	// A refused client's further input is discarded for at most lingerTime and lingerBytes.
	lingerTime  = time.Second
	lingerBytes = 1 << 20
	// maxHandshakes bounds the TLS handshakes that Screen.HTTPS runs at a time.
	maxHandshakes = 32
	// handshakeTime is how long a client may take for such a handshake.
	handshakeTime = 10 * time.Second
)
