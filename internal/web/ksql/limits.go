package ksql

import "time"

const (
	// maxTrailer bounds a warning in a trailer, in characters, because clients refuse long trailers.
	maxTrailer = 500
	// maxBody bounds the body of a request other than /inserts-stream, in bytes.
	maxBody = 4 << 20
	// maxAnswer bounds the results of one request to /ksql, in bytes. The statement whose result
	// exceeds it is the last to be executed.
	maxAnswer = 32 << 20
	// maxInsertRow bounds a line of /inserts-stream, in bytes.
	maxInsertRow = 4 << 20

	// A client is disconnected unless it takes each writeStep bytes of a response within writeTime.
	writeStep = 64 << 10
	writeTime = 30 * time.Second
	// A client of /inserts-stream may pause for insertIdleTime between rows. It must complete a row
	// within insertRowTime.
	insertIdleTime = 10 * time.Minute
	insertRowTime  = 30 * time.Second
	// watchInterval is how often an idle stream checks its client's login, and sends a sign of life.
	watchInterval = 5 * time.Second
	// loginReuseTime is how long a check of the login is reused while no user or token changes. Checking a
	// password can be slow, and a token can expire.
	loginReuseTime = 100 * time.Millisecond

	// insertCopies is how many times the memory of inserted rows is reserved: they are read, parsed
	// and encoded.
	insertCopies = 3
)
