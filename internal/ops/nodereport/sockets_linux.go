//go:build !portable

package nodereport

import (
	"net/netip"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// openSockets asks the kernel about each file descriptor. The calls only read, and fail for anything but a connected
// TCP socket, so a descriptor that is closed meanwhile does no harm.
func openSockets() (all []socket) {
	descriptors, _ := os.ReadDir("/proc/self/fd") // without /proc there are no counters
	for _, entry := range descriptors {
		fd, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil {
			continue
		}
		local, _ := unix.Getsockname(fd)
		if remote, err := unix.Getpeername(fd); err == nil {
			counted := traffic{int64(info.Bytes_received), int64(info.Bytes_acked), int64(info.Data_segs_in)}
			all = append(all, socket{addressOf(local), addressOf(remote), counted})
		}
	}
	return all
}

func addressOf(address unix.Sockaddr) netip.AddrPort {
	switch a := address.(type) {
	case *unix.SockaddrInet4:
		return netip.AddrPortFrom(netip.AddrFrom4(a.Addr), uint16(a.Port))
	case *unix.SockaddrInet6:
		return netip.AddrPortFrom(netip.AddrFrom16(a.Addr).Unmap(), uint16(a.Port))
	}
	return netip.AddrPort{}
}
