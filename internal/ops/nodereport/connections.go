package nodereport

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/diagnostics"
)

// traffic is what has passed over one connection, or over all of a host.
type traffic struct {
	Received int64 `json:"receivedBytes"`
	Sent     int64 `json:"sentBytes"`
	// Packets counts those from the client that had data. It shows a flood of small requests.
	Packets int64 `json:"receivedPackets"`
}

// socket is an open TCP connection of the process, with the kernel's counters.
type socket struct {
	local, remote netip.AddrPort
	traffic
}

type connectionRow struct {
	Address  string `json:"address"`
	Protocol string `json:"protocol"`
	Client   string `json:"client,omitempty"`
	Software string `json:"software,omitempty"`
	User     string `json:"user,omitempty"`
	Vhost    string `json:"vhost,omitempty"`
	State    string `json:"state,omitempty"`
	InFlight int64  `json:"inFlight,omitempty"`
	traffic
}

type hostRow struct {
	Host        string `json:"host"`
	Connections int64  `json:"connections"`
	traffic
}

// connections lists the traffic during the observation, of the connections that are open at its end.
func (r *reporter) connections(ctx context.Context, p *diagnostics.Part) error {
	before := r.openConnections(ctx)
	if err := p.AwaitWindow(ctx); err != nil {
		return err
	}
	var rows []connectionRow
	hosts := map[string]hostRow{}
	for name, c := range r.openConnections(ctx) {
		old := before[name]
		c.traffic = traffic{c.Received - old.Received, c.Sent - old.Sent, c.Packets - old.Packets}
		rows = append(rows, c)
		host, _, _ := net.SplitHostPort(c.Address)
		h := hosts[host]
		hosts[host] = hostRow{host, h.Connections + 1, traffic{h.Received + c.Received, h.Sent + c.Sent, h.Packets + c.Packets}}
	}
	p.AddJSON("connections.json", map[string]any{
		"busiest":      largest(rows, func(c connectionRow) int64 { return c.Received + c.Sent }),
		"mostPackets":  largest(rows, func(c connectionRow) int64 { return c.Packets }),
		"mostInFlight": largest(rows, func(c connectionRow) int64 { return c.InFlight }),
		"hosts":        largest(slices.Collect(maps.Values(hosts)), func(h hostRow) int64 { return h.Connections + h.Received + h.Sent }),
		"open":         len(rows),
	})
	return nil
}

// openConnections returns the clients' connections by name, with their traffic so far. Only RabbitMQ's protocols count
// bytes themselves. The kernel counts them for all, also for HTTP, at no cost to a request.
func (r *reporter) openConnections(ctx context.Context) map[string]connectionRow {
	all := map[string]connectionRow{}
	for _, c := range ops.LocalConnections(ctx, r.node) {
		row := connectionRow{
			Address: c.Address, Protocol: c.Protocol, Client: c.Client, Software: c.Software, User: c.User, Vhost: c.Vhost, State: c.State,
			traffic: traffic{Received: c.Received, Sent: c.Sent},
		}
		if c.Deliveries != nil {
			row.InFlight = int64(c.Deliveries.Unacknowledged)
		}
		all[c.Name] = row
	}
	protocols := map[uint16]string{}
	for _, l := range r.node.Listening() {
		if at, err := netip.ParseAddrPort(l.Address); err == nil {
			protocols[at.Port()] = l.Protocol
		}
	}
	for _, s := range openSockets() {
		if protocol := protocols[s.local.Port()]; protocol != "" {
			name := s.remote.String() + " -> " + s.local.String()
			row := all[name]
			row.Address, row.Protocol, row.traffic = s.remote.String(), protocol, s.traffic
			all[name] = row
		}
	}
	return all
}
