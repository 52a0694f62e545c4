package aws

import (
	"net/http"
	"time"
)

// Socket deadlines use the system clock. Errors are ignored: a connection that does not support
// deadlines, as in tests, does not need them.

// setReadDeadline gives the client d from now to send the request; 0 means no deadline.
func setReadDeadline(w http.ResponseWriter, d time.Duration) {
	_ = http.NewResponseController(w).SetReadDeadline(after(d))
}

// setWriteDeadline gives the client d from now to read the response.
func setWriteDeadline(w http.ResponseWriter, d time.Duration) {
	_ = http.NewResponseController(w).SetWriteDeadline(after(d))
}

func after(d time.Duration) time.Time {
	if d == 0 {
		return time.Time{}
	}
	return time.Now().Add(d)
}
