package listen

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
)

// A client's FIN travels behind the bytes that it sent before. If those fill this side's receive
// buffer, the FIN stays in the client's kernel, and the client looks connected although it has
// given up. ExposeHangUp enlarges the buffer, so that the bytes and the FIN can arrive.
const (
	// backlogBytes is the number of unread bytes from which a receive buffer may be full.
	backlogBytes = 16 << 10
	// exposedBytes is the size of the enlarged buffer. It exceeds Linux's largest default send
	// buffer of 4 MiB.
	exposedBytes = 6 << 20
	// exposeTime is how long AwaitHungUp waits for a FIN, checking every exposeStep.
	exposeTime = 100 * time.Millisecond
	exposeStep = 5 * time.Millisecond
)

// HungUp reports whether the client has closed a TCP connection, even if bytes that have arrived
// are unread. It does not block. It is false for nil and where the system cannot tell.
func HungUp(nc net.Conn) bool {
	if simulated, ok := nc.(interface{ HungUp() bool }); ok {
		return simulated.HungUp()
	}
	closed, err := inspectSocket(nc, peerClosed)
	return closed || err != nil
}

// ExposeHangUp enlarges the receive buffer of a connection with many unread bytes, so that HungUp
// soon sees a disconnect that they hide. It reports whether the buffer grew, and does not block.
func ExposeHangUp(nc net.Conn) bool {
	grew, _ := inspectSocket(nc, growReceiveBuffer) // HungUp reports a closed socket
	return grew
}

// AwaitHungUp is ExposeHangUp followed by HungUp, for a request that was held up. If the buffer
// grew, which happens about once per connection, it blocks for up to exposeTime.
func AwaitHungUp(nc net.Conn) bool {
	if !HungUp(nc) && ExposeHangUp(nc) {
		for waited := time.Duration(0); waited < exposeTime && !HungUp(nc); waited += exposeStep {
			over := make(chan struct{})
			clock.System().AfterFunc(exposeStep, func() { close(over) })
			<-over
		}
	}
	return HungUp(nc)
}

// inspectSocket calls fn with a TCP connection's descriptor, and returns false for other
// connections. An error means that this side has closed the connection.
func inspectSocket(nc net.Conn, fn func(fd uintptr) bool) (result bool, err error) {
	t, ok := tcpBelow(nc)
	if !ok {
		return false, nil
	}
	raw, err := t.SyscallConn()
	if err != nil {
		return false, err
	}
	err = raw.Control(func(fd uintptr) { result = fn(fd) })
	return result, err
}

type connKey struct{}

// WithConn is an http.Server's ConnContext. It lets Abandoned see the connection.
func WithConn(ctx context.Context, nc net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, nc)
}

// Abandoned reports whether the client of an HTTP request has disconnected. Unlike the
// request's context, it detects a disconnect even before the body has been read.
func Abandoned(r *http.Request) bool {
	nc, _ := r.Context().Value(connKey{}).(net.Conn)
	return r.Context().Err() != nil || HungUp(nc)
}

// AwaitAbandoned is Abandoned for a request whose body may be unread. It blocks like AwaitHungUp.
func AwaitAbandoned(r *http.Request) bool {
	nc, _ := r.Context().Value(connKey{}).(net.Conn)
	return r.Context().Err() != nil || AwaitHungUp(nc)
}
