package console

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/ops"
)

// connectionsTime bounds how long a page waits for connections to report their state.
const connectionsTime = 2 * time.Second

// connectionRow is an open connection.
type connectionRow struct {
	Name, Client, Protocol, Address, User, Software string
	Verdict                                         status
	Holds                                           int // unacknowledged messages; -1 if the protocol has none
	Since                                           time.Time
	TLS                                             bool
	clients                                         ops.Clients
}

type connectionsPage struct {
	Headline, Rest string
	table[*connectionRow]
	Ports []port
}

// openConnections returns the connections of all protocols that the user may see. Users without
// the monitoring or administrator tag see only their own.
func (q *request) openConnections() (all []*connectionRow) {
	ctx, cancel := context.WithTimeout(q.Context(), connectionsTime)
	defer cancel()
	for _, p := range q.c.node.Protocols() {
		for _, c := range p.Connections(ctx) {
			all = append(all, newConnectionRow(p, &c))
		}
	}
	return slices.DeleteFunc(all, func(r *connectionRow) bool { return !q.sees && r.User != q.who.Name })
}

func connections(q *request) (*view, error) {
	p, all := &connectionsPage{}, q.openConnections()
	for _, l := range q.c.node.Listening() {
		p.Ports = append(p.Ports, portOf(l))
	}
	p.say(all)
	p.table = arrange(q, all, columns[*connectionRow]{
		"client": func(a, b *connectionRow) int {
			return cmp.Or(compareNames(a.Client, b.Client), cmp.Compare(a.Name, b.Name))
		},
		"state": func(a, b *connectionRow) int {
			return cmp.Or(cmp.Compare(a.Verdict.rank, b.Verdict.rank), compareNames(a.Client, b.Client), cmp.Compare(a.Name, b.Name))
		},
		"protocol": func(a, b *connectionRow) int { return cmp.Compare(a.Protocol, b.Protocol) },
		"address":  func(a, b *connectionRow) int { return cmp.Compare(a.Address, b.Address) },
		"user":     func(a, b *connectionRow) int { return compareNames(a.User, b.User) },
		"holds":    func(a, b *connectionRow) int { return cmp.Compare(a.Holds, b.Holds) },
		"since":    func(a, b *connectionRow) int { return a.Since.Compare(b.Since) },
	}, "state", func(r *connectionRow) string {
		return strings.Join([]string{r.Client, r.Address, r.User, r.Protocol, r.Software, r.Verdict.Word}, " ")
	})
	return &view{page: "connections", Title: "Connections", Data: p}, nil
}

func newConnectionRow(p ops.Protocol, c *ops.Connection) *connectionRow {
	r := &connectionRow{
		Name: c.Name, Client: cmp.Or(c.Client, "no name"), Protocol: p.Title, Address: hostOf(c.Address), User: c.User, Software: c.Software,
		Holds: -1, Since: c.Since, TLS: c.TLS, Verdict: status{Word: "Running", rank: 2}, clients: p.Clients,
	}
	if c.Deliveries != nil {
		r.Holds = c.Deliveries.Unacknowledged
	}
	switch {
	case c.Blocked:
		r.Verdict = status{"warn", "Blocked", "it is publishing while the server is low on disk space or memory", 0}
	case r.Holds > 0 && c.Deliveries.Acknowledged == 0 && time.Since(c.Since) > holdTime:
		r.Verdict = status{"warn", "Never acks", "", 1}
	}
	return r
}

func hostOf(address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return address
}

func (p *connectionsPage) say(all []*connectionRow) {
	bad := slices.DeleteFunc(slices.Clone(all), func(r *connectionRow) bool { return r.Verdict.Mark == "" })
	switch {
	case len(bad) == 0:
		p.Headline = count(len(all), "connection") + " running."
	case bad[0].Verdict.Word == "Blocked":
		p.Headline, p.Rest = bad[0].Client+" is blocked.", capital(bad[0].Verdict.Why)+"."
	default:
		p.Headline = bad[0].Client + " holds " + count(bad[0].Holds, "message") + " and has never acknowledged one."
		p.Rest = "Closing its connection requeues them."
	}
}

// closeConnection ends a connection that the user may see.
func closeConnection(q *request) (*view, error) {
	name := q.FormValue("connection")
	for _, c := range q.openConnections() {
		if c.Name == name && c.clients.CloseConnection(name, "closed in the console") {
			return q.done("connections", nil, "The connection of %s was closed.", c.Client)
		}
	}
	return q.done("connections", nil, "The connection is already closed.")
}

// closing returns the texts of the dialog that confirms closing the connection.
func (r *connectionRow) closing() map[string]string {
	holds := "It has no unacknowledged messages."
	if r.Holds > 0 {
		holds = "The " + count(r.Holds, "message") + " that it holds will be requeued."
	}
	return map[string]string{"connection": r.Name, "title": "Close the connection of " + r.Client + "?", "holds": holds}
}
