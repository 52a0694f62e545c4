package egress

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"syscall"
	"time"
)

// ErrRefused is wrapped by the error for an address that must not be called. Retrying is useless.
var ErrRefused = errors.New("the server does not call this address")

var (
	// metadataServices are the clouds' metadata addresses that are not link-local: Amazon's and
	// Google's for IPv6, and Alibaba's.
	metadataServices = []netip.Prefix{
		netip.MustParsePrefix("fd00:ec2::/32"), netip.MustParsePrefix("fd20:ce::254/128"), netip.MustParsePrefix("100.100.100.200/32"),
	}
	// nat64 holds the IPv6 addresses that a gateway translates to the IPv4 address in their end.
	nat64 = netip.MustParsePrefix("64:ff9b::/96")
)

// Listener is an address at which a node of this cluster accepts connections.
type Listener struct {
	// Address is host:port.
	Address string
	// Bound means that the socket is bound to exactly this address. Otherwise the address is only
	// advertised, and the socket may be bound to all addresses of its machine.
	Bound bool
}

// Dialer makes checked TCP connections. Its fields must not change after the first use, and its
// methods may be called from any goroutine. The zero value knows no listeners and allows all hosts.
type Dialer struct {
	Allow AllowList
	// AllowSetting names the setting behind Allow, for errors.
	AllowSetting string
	// Listeners returns the cluster's current listeners. It may be nil.
	Listeners func() []Listener
}

// DialContext is like net.Dialer's, for TCP only. Its error wraps ErrRefused if the address must
// not be called.
func (d *Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil || !slices.Contains([]string{"tcp", "tcp4", "tcp6"}, network) {
		return nil, fmt.Errorf("%w: %q is not a TCP address of the form host:port", ErrRefused, address)
	}
	dialer := net.Dialer{Timeout: dialTimeout, ControlContext: func(ctx context.Context, _, resolved string, _ syscall.RawConn) error {
		to, err := netip.ParseAddrPort(resolved)
		if err != nil {
			return fmt.Errorf("%w: %q names no host", ErrRefused, address)
		}
		return d.check(ctx, host, to)
	}}
	return dialer.DialContext(ctx, network, address)
}

// Transport returns a new HTTP transport that connects through the dialer. It ignores the
// environment's proxy, which would connect to the target unchecked.
func (d *Dialer) Transport() *http.Transport { return Transport(d.DialContext) }

// Transport is Dialer.Transport for a function that wraps a Dialer.
func Transport(dial func(ctx context.Context, network, address string) (net.Conn, error)) *http.Transport {
	return &http.Transport{DialContext: dial, ForceAttemptHTTP2: true, TLSHandshakeTimeout: dialTimeout, IdleConnTimeout: time.Minute}
}

// check refuses a connection to the given address of a host.
func (d *Dialer) check(ctx context.Context, host string, to netip.AddrPort) error {
	ip := plain(to.Addr())
	switch {
	case ip.IsUnspecified() || ip.IsMulticast():
		return fmt.Errorf("%w: %s is not the address of one host", ErrRefused, ip)
	case ip.IsLinkLocalUnicast() || slices.ContainsFunc(metadataServices, func(p netip.Prefix) bool { return p.Contains(ip) }):
		return fmt.Errorf("%w: %s is link-local or a cloud's metadata service", ErrRefused, ip)
	case !d.Allow.allows(host, ip):
		return fmt.Errorf("%w: the setting %s does not list %q", ErrRefused, d.AllowSetting, host)
	case d.Listeners == nil:
		return nil
	}
	for _, l := range d.Listeners() {
		if l.accepts(ctx, ip, to.Port()) {
			return fmt.Errorf("%w: %s is a listener of this cluster", ErrRefused, to)
		}
	}
	return nil
}

// accepts reports whether a connection to ip and port may arrive at the listener.
func (l Listener) accepts(ctx context.Context, ip netip.Addr, port uint16) bool {
	host, ownPort, err := net.SplitHostPort(l.Address)
	if err != nil || ownPort != strconv.Itoa(int(port)) {
		return false
	}
	var own []netip.Addr
	if literal, err := netip.ParseAddr(host); err == nil {
		own = append(own, literal)
	} else if own, err = net.DefaultResolver.LookupNetIP(ctx, "ip", host); err != nil {
		return onThisMachine(ip) // only such a client would be trusted
	}
	return slices.ContainsFunc(own, func(a netip.Addr) bool {
		a = plain(a)
		return a == ip || (a.IsUnspecified() || !l.Bound && onThisMachine(a)) && onThisMachine(ip)
	})
}

// onThisMachine reports whether ip is an address of this machine, and true if that is unknown.
func onThisMachine(ip netip.Addr) bool {
	if ip.IsLoopback() {
		return true
	}
	all, err := net.InterfaceAddrs()
	return err != nil || slices.ContainsFunc(all, func(a net.Addr) bool {
		network, err := netip.ParsePrefix(a.String())
		return err == nil && plain(network.Addr()) == ip
	})
}

// plain returns the address without its zone, and as IPv4 if it only wraps an IPv4 address.
func plain(ip netip.Addr) netip.Addr {
	ip = ip.WithZone("").Unmap()
	if nat64.Contains(ip) {
		all := ip.As16()
		return netip.AddrFrom4([4]byte(all[12:]))
	}
	return ip
}
