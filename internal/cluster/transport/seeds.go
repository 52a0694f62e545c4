package transport

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
)

// connect opens a connection to a node. If the node is not at its last known address, its hint
// is tried. The seeds' addresses follow, because when all nodes change address at once,
// none can tell the others its new one. The certificate says which node has answered. If all
// attempts fail, the error is that of the last known address.
func (l *link) connect(ctx context.Context, address string, config *tls.Config) (*gathered, error) {
	conn, err := dialBriefly(ctx, address, config)
	if err == nil {
		return conn, nil
	}
	if hint := l.p.hint(l.to); hint != "" {
		if conn, err := dialBriefly(ctx, hint, config); err == nil {
			return conn, nil
		}
	}
	for _, seed := range l.p.o.Seeds {
		if seed == address || l.p.inUse(seed) {
			continue
		}
		if conn, err := dialBriefly(ctx, seed, config); err == nil {
			l.p.o.Logger.Info("found a node at a new address", "node", uint64(l.to), "address", seed, "was", address)
			l.p.Know(map[record.NodeID]string{l.to: seed})
			return conn, nil
		}
	}
	return nil, err
}

// hint returns the IP address from which a node is connected, with its advertised port. DNS may give
// the old address of a node that has moved for a long time. The result is "" unless the node is connected and
// advertises a name.
func (p *Peers) hint(id record.NodeID) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	process := p.incoming[id]
	if process == nil || process.conns[work] == nil {
		return ""
	}
	conn := process.conns[work]
	name, port, err := net.SplitHostPort(conn.hello.address)
	if _, noIP := netip.ParseAddr(name); err != nil || noIP == nil {
		return ""
	}
	return net.JoinHostPort(host(conn), port)
}

// dialBriefly is dial within dialTime.
func dialBriefly(ctx context.Context, address string, config *tls.Config) (*gathered, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	return dial(ctx, address, config)
}

// inUse reports whether an address is this node's own or that of a connected node.
func (p *Peers) inUse(address string) bool {
	for id, n := range *atomicptr.Load(&p.known) {
		if n.contact.up.Load() && p.address(id) == address {
			return true
		}
	}
	return address == atomicptr.Load(&p.self).Address
}
