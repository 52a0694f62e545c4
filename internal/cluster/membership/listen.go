package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"syscall"

	"github.com/polylog-mq/polylog/internal/lib/syserr"
)

// Addresses say where a node listens for other nodes. Empty fields keep their previous
// values or are detected.
type Addresses struct {
	// Listen is the address to bind; Advertise is the address that other nodes dial.
	Listen, Advertise string
	// Toward is another node's address. The route to it shows which local address other
	// nodes can reach.
	Toward string
	// Seeds are the addresses of all nodes. Advertise defaults to the seed that resolves to
	// this node, because a host name stays valid when the machine's IP address changes.
	Seeds []string
}

// ErrNoAddress is returned if no listen address is configured and there is no other
// node's address to derive one from.
var ErrNoAddress = errors.New("the server has no address for other nodes")

// ErrNoAdvertise is ErrNoAddress for a node that listens on all interfaces.
var ErrNoAdvertise = errors.New("the server would listen on all interfaces, and cannot know by which one other nodes reach it")

// ErrListen wraps the error from binding the peer address.
var ErrListen = errors.New("listening for other nodes")

// Listen binds the address for other nodes, and records it in f without saving f to disk.
func (f *Folder) Listen(ctx context.Context, a Addresses) (net.Listener, error) {
	l, err := f.bind(ctx, a)
	if err != nil && !errors.Is(err, ErrNoAddress) {
		err = fmt.Errorf("%w: %w", ErrListen, err)
	}
	if err != nil {
		return nil, err
	}
	if a.Advertise == "" {
		a.Advertise = ownSeed(ctx, a.Seeds, l.Addr().(*net.TCPAddr).AddrPort())
	}
	if at := l.Addr().String(); a.Advertise == "" && at == f.Bound && f.Advertise != "" {
		return l, nil // keep the previous advertised address
	}
	host, port, err := net.SplitHostPort(l.Addr().String())
	if ip := net.ParseIP(host); err == nil && a.Advertise == "" && ip != nil && ip.IsUnspecified() {
		if a.Toward == "" {
			return nil, errors.Join(ErrNoAdvertise, l.Close())
		}
		host, err = ownHost(ctx, a.Toward)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("finding out by which address others reach this node: %w", err), l.Close())
	}
	f.Bound = l.Addr().String()
	f.Advertise = a.Advertise
	if a.Advertise == "" {
		f.Advertise = net.JoinHostPort(host, port)
	}
	return l, nil
}

func (f *Folder) bind(ctx context.Context, a Addresses) (net.Listener, error) {
	address := a.Listen
	if address == "" {
		address = f.Bound
	}
	if address != "" {
		l, err := f.env.Listen(ctx, "tcp", address)
		moved := a.Listen == "" && len(a.Seeds) > 0 && syserr.Is(err, syscall.EADDRNOTAVAIL)
		if !moved { // moved is true if the machine no longer has the saved address
			return l, err
		}
		a.Toward = a.Seeds[0]
	}
	host, err := ownHost(ctx, a.Toward)
	if err != nil {
		return nil, err
	}
	l, err := f.env.Listen(ctx, "tcp", net.JoinHostPort(host, DefaultPort))
	if syserr.Is(err, syscall.EADDRINUSE) { // several nodes on one machine
		l, err = f.env.Listen(ctx, "tcp", net.JoinHostPort(host, "0"))
	}
	return l, err
}

// ownSeed returns the first seed that resolves to the bound address on this machine, "" if none
// does.
func ownSeed(ctx context.Context, seeds []string, bound netip.AddrPort) string {
	for _, seed := range seeds {
		host, port, err := net.SplitHostPort(seed)
		if err != nil || port != strconv.Itoa(int(bound.Port())) {
			continue
		}
		one, cancel := context.WithTimeout(ctx, seedTime)
		ips, _ := net.DefaultResolver.LookupNetIP(one, "ip", host) // another node's name may not exist yet
		cancel()
		for _, ip := range ips {
			ip = ip.Unmap()
			if ip == bound.Addr().Unmap() || bound.Addr().IsUnspecified() && IsLocal(ip) {
				return seed
			}
		}
	}
	return ""
}

// IsLocal reports whether an IP address is one of this machine's.
func IsLocal(ip netip.Addr) bool {
	own, _ := net.InterfaceAddrs() // on error, only loopback matches
	return ip.IsLoopback() || slices.ContainsFunc(own, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && n.IP.Equal(ip.AsSlice())
	})
}

// ownHost returns the local IP address that this machine uses to reach the given address.
func ownHost(ctx context.Context, toward string) (string, error) {
	if toward == "" {
		return "", ErrNoAddress
	}
	var d net.Dialer
	conn, err := d.DialContext(ctx, "udp", toward) // sends nothing
	if err != nil {
		return "", fmt.Errorf("finding a route to %s: %w", toward, err)
	}
	host, _, err := net.SplitHostPort(conn.LocalAddr().String())
	return host, errors.Join(err, conn.Close())
}
