package link

import (
	"net/netip"
	"strings"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// WithoutLogin reports whether a URI may reach this server with the server's rights. Such a URI either has no password,
// or logs in as guest, who is admitted because the link connects from this machine.
//
// A host name is not resolved, because it may resolve to another address when the link connects. The port is ignored,
// because other nodes of the cluster may run on this machine.
func WithoutLogin(u *client.URI, users *access.Snapshot) bool {
	if u.User != access.GuestName {
		return u.Local() && u.Password == ""
	}
	if ip, err := netip.ParseAddr(u.Host); err == nil {
		ip = ip.WithZone("").Unmap()
		return ip.IsLoopback() || ip.IsUnspecified()
	}
	return u.Local() || strings.EqualFold(u.Host, "localhost") || users.User(access.GuestName) != nil
}
