package console

import (
	"cmp"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/rpc"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/topics"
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
	Node                                            uint64
	Rack                                            string
	CrossRack                                       int64 // bytes fetched from a node in another rack
}

type connectionsPage struct {
	Headline, Rest string
	table[*connectionRow]
	Ports []port
	// Cluster is set if there are several nodes.
	Cluster bool
	// Missing lists the nodes whose connections are unknown.
	Missing rpc.Missing
	// PubSub has the Redis channels with the most subscribers, of ChannelCount in all.
	PubSub       *apitypes.Channels
	ChannelCount int
}

func connections(q *request) (*view, error) {
	list, missing, err := q.ops.Connections(q.Context())
	if err != nil {
		return nil, err
	}
	p, titles := &connectionsPage{Cluster: ops.FactsOf(q.c.node).Nodes > 1, Missing: missing}, map[string]string{}
	for _, protocol := range q.c.node.Protocols() {
		titles[protocol.Name] = protocol.Title
	}
	var all []*connectionRow
	for i := range list {
		all = append(all, newConnectionRow(&list[i], cmp.Or(list[i].ProtocolVersion, titles[list[i].Protocol], list[i].Protocol)))
	}
	for _, l := range q.c.node.Listening() {
		p.Ports = append(p.Ports, portOf(l))
	}
	p.say(all)
	p.setChannels(topics.For(q.ops).Channels())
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
		return strings.Join([]string{r.Client, r.Address, r.User, r.Protocol, r.Software, r.Rack, r.Verdict.Word}, " ")
	})
	return &view{page: "connections", Title: "Connections", Data: p}, nil
}

func (p *connectionsPage) setChannels(all apitypes.Channels) {
	slices.SortStableFunc(all.Channels, func(a, b apitypes.Channel) int { return cmp.Compare(b.Subscribers, a.Subscribers) })
	p.ChannelCount = len(all.Channels)
	all.Channels = all.Channels[:min(len(all.Channels), pageRows)]
	p.PubSub = &all
}

func newConnectionRow(c *apitypes.Connection, protocol string) *connectionRow {
	r := &connectionRow{
		Name: c.Name, Client: cmp.Or(c.Client, "no name"), Protocol: protocol, Address: hostOf(c.Address), User: c.User, Software: c.Software,
		Holds: -1, Since: time.UnixMilli(c.Connected), TLS: c.TLS, Verdict: status{Word: "Running", rank: 2}, Node: c.Node,
		Rack: c.Rack, CrossRack: c.CrossRack,
	}
	if c.Deliveries != nil {
		r.Holds = c.Deliveries.Unacknowledged
	}
	if c.State == apitypes.ConnectionBlocked {
		r.Verdict = status{"warn", "Blocked", "it is publishing while the server is low on disk space or memory", 0}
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
	p.Headline = count(len(all), "connection") + " running."
	if i := slices.IndexFunc(all, func(r *connectionRow) bool { return r.Verdict.Mark != "" }); i >= 0 {
		p.Headline, p.Rest = all[i].Client+" is blocked.", capital(all[i].Verdict.Why)+"."
	}
}

// closeConnection ends a connection that the user may see.
func closeConnection(q *request) (*view, error) {
	node, err := q.number("node", 0, 1, math.MaxInt32)
	if err != nil {
		return nil, err
	}
	c, err := q.ops.CloseConnection(q.Context(), q.FormValue("connection"), uint64(node), "closed in the console")
	switch {
	case err == nil:
		return q.done("connections", nil, "The connection of %s was closed.", cmp.Or(c.Client, c.Address))
	case ops.KindOf(err) == ops.NotFound:
		return q.done("connections", nil, "The connection is already closed.")
	}
	return nil, err
}

// closing returns the texts of the dialog that confirms closing the connection.
func (r *connectionRow) closing() map[string]string {
	holds := "It has no unacknowledged messages."
	if r.Holds > 0 {
		holds = "The " + count(r.Holds, "message") + " that it holds will be requeued."
	}
	return map[string]string{
		"connection": r.Name,
		"node":       strconv.FormatUint(r.Node, 10),
		"title":      "Close the connection of " + r.Client + "?",
		"holds":      holds,
	}
}
