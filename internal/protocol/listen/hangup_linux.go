package listen

import "syscall"

// tcpEstablished is TCP_ESTABLISHED of Linux's tcp_states.h.
const tcpEstablished = 1

// peerClosed reports whether a TCP socket has received a FIN or a reset.
func peerClosed(fd uintptr) bool {
	// The state is the first byte of struct tcp_info. This call returns the first four.
	info, err := syscall.GetsockoptInet4Addr(int(fd), syscall.IPPROTO_TCP, syscall.TCP_INFO)
	return err == nil && info[0] != tcpEstablished
}
