package console

import (
	"cmp"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/protocol/amqp"
)

// connectionRow is an open connection.
type connectionRow struct {
	Name, Client, Protocol, Address, User, Software string
	Verdict                                         verdict
	Channels, Consumers, Holds                      int
	Sent, Received                                  int64
	Since                                           time.Time
	TLS                                             bool
	end                                             func(name string) bool
}

type connectionsPage struct {
	Headline, Rest string
	table[*connectionRow]
	Ports []port
}

// openConnections returns those of all protocols that the user may see: without a tag for
// it, only the user's own.
func (q *request) openConnections() (all []*connectionRow) {
	for _, c := range q.connections() {
		r := newConnectionRow(&c)
		r.end = func(name string) bool { return q.c.node.AMQP().CloseConnection(name, "closed in the console") }
		all = append(all, r)
	}
	works := verdict{Word: "Works", rank: 2}
	if s := q.c.node.Kafka(); s != nil {
		for _, c := range s.Connections() {
			all = append(all, &connectionRow{
				Name: c.Name, Client: cmp.Or(c.ClientID, c.Software, "no name"), Protocol: "Kafka", Address: hostOf(c.Client), User: c.User,
				Software: c.Software, Verdict: works, Holds: -1, Since: c.Since, TLS: c.TLS, end: s.CloseConnection,
			})
		}
	}
	if s := q.c.node.Redis(); s != nil {
		for _, c := range s.Connections() {
			all = append(all, &connectionRow{
				Name: c.Name, Client: cmp.Or(c.ClientName, c.Software, "no name"), Protocol: "Redis", Address: hostOf(c.Client), User: c.User,
				Software: c.Software, Verdict: works, Holds: -1, Since: c.Since, end: s.CloseConnection,
			})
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

func newConnectionRow(c *amqp.ConnectionInfo) *connectionRow {
	r := &connectionRow{
		Name: c.Name, Client: clientOf(c), Protocol: "AMQP", Address: hostOf(c.Client), User: c.User, Channels: len(c.Channels),
		Sent: c.Traffic.Sent, Received: c.Traffic.Received, Since: c.Since, TLS: c.TLS != nil, Verdict: verdict{Word: "Works", rank: 2},
	}
	var acked int64
	for _, ch := range c.Channels {
		r.Holds += ch.Unacked
		r.Consumers += len(ch.Consumers)
		acked += ch.Counts.Acknowledged
	}
	if name, ok := c.Properties.Get("product"); ok {
		product, _ := name.Str()
		version, _ := c.Properties.Get("version")
		number, _ := version.Str()
		r.Software = strings.TrimSpace(string(product) + " " + string(number))
	}
	switch {
	case c.Blocked:
		r.Verdict = verdict{"warn", "Blocked", "it publishes, and the server is short of room", 0}
	case r.Holds > 0 && acked == 0 && time.Since(c.Since) > holdTime:
		r.Verdict = verdict{"warn", "Never acks", "", 1}
	}
	return r
}

// clientOf returns what a client calls itself.
func clientOf(c *amqp.ConnectionInfo) string {
	for _, name := range []string{"connection_name", "product"} {
		if v, ok := c.Properties.Get(name); ok {
			if text, ok := v.Str(); ok && len(text) > 0 {
				return string(text)
			}
		}
	}
	return cmp.Or(c.User, c.Client)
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
		p.Headline = count(len(all), "connection") + map[bool]string{true: " works.", false: " work."}[len(all) == 1]
	case bad[0].Verdict.Word == "Blocked":
		p.Headline, p.Rest = bad[0].Client+" is blocked.", capital(bad[0].Verdict.Why)+"."
	default:
		p.Headline = bad[0].Client + " holds " + count(bad[0].Holds, "message") + " and has never acknowledged one."
		p.Rest = "Closing its connection gives them back to their queues."
	}
}

// closeConnection ends a connection that the user may see.
func closeConnection(q *request) (*view, error) {
	name := q.FormValue("connection")
	for _, c := range q.openConnections() {
		if c.Name == name && c.end(name) {
			return q.done("connections", nil, "The connection of %s was closed.", c.Client)
		}
	}
	return q.done("connections", nil, "That connection has ended already.")
}

// closing returns what the question says before the connection is closed.
func (r *connectionRow) closing() map[string]string {
	holds := "It holds no messages."
	if r.Holds > 0 {
		holds = "The " + count(r.Holds, "message") + " it holds go back to their queue and are delivered again."
	}
	return map[string]string{"connection": r.Name, "title": "Close the connection of " + r.Client + "?", "holds": holds}
}
