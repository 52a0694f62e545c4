//go:build !portable

package listen

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// tcpEstablished is TCP_ESTABLISHED of Linux's tcp_states.h.
const tcpEstablished = 1

// peerClosed reports whether a TCP socket has received a FIN or a reset.
func peerClosed(fd uintptr) bool {
	// The state is the first byte of struct tcp_info. This call returns the first four.
	info, err := syscall.GetsockoptInet4Addr(int(fd), syscall.IPPROTO_TCP, syscall.TCP_INFO)
	return err == nil && info[0] != tcpEstablished
}

// growReceiveBuffer implements ExposeHangUp. If a call fails, the buffer keeps its size.
func growReceiveBuffer(socket uintptr) bool {
	fd := int(socket)
	if unread, err := unix.IoctlGetInt(fd, unix.SIOCINQ); err != nil || unread < backlogBytes {
		return false
	}
	before, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF)
	// Linux grows the buffer to hold the low-water mark, and does not shrink it afterwards.
	// SO_RCVBUF would be capped at about 200 KiB by default, and would switch autotuning off.
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVLOWAT, exposedBytes)
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVLOWAT, 1)
	if after, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF); after <= before {
		return false
	}
	_, _, _ = unix.Recvfrom(fd, make([]byte, 1), unix.MSG_PEEK|unix.MSG_DONTWAIT) // a read announces the larger window
	return true
}
