//go:build unix && (!linux || portable)

package listen

import (
	"syscall"

	"github.com/polylog-mq/polylog/internal/lib/syserr"
)

// peerClosed reports whether a TCP socket has received a FIN or a reset. Unread bytes hide a FIN.
func peerClosed(fd uintptr) bool {
	n, _, err := syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK) // Go's sockets do not block
	return err == nil && n == 0 || syserr.Is(err, syscall.ECONNRESET)
}

// growReceiveBuffer does nothing, because peerClosed could not use the result.
func growReceiveBuffer(uintptr) bool { return false }
