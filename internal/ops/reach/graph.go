package reach

import (
	"cmp"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// Object is a vertex of a Graph. Its tenant is "/" for the default vhost.
type Object = apitypes.AccessObject

type edge = apitypes.AccessRoute

// The kinds of objects.
const (
	Topic    = "topic"
	Exchange = "exchange"
	// anyQueue and anyExchange stand for a destination that each message chooses.
	anyQueue    = "any-queue"
	anyExchange = "any-exchange"
	// outside is another system, whose users and routes are unknown.
	outside = "outside"
)

// The kinds of edges.
const (
	byBinding      = "binding"
	bySubscription = "subscription"
	byAlternate    = "alternate-exchange"
	byDeadLetter   = "dead-letter"
	byShareGroup   = "share-group"
	byShovel       = "shovel"
	byFederation   = "federation"
	byQuery        = "query"
	byConnector    = "connector"
	byMirror       = "mirror"
	byTrace        = "trace"
	byChoice       = "choice"
)

const (
	defaultExchange = "amq.default"
	traceExchange   = "amq.rabbitmq.trace"
)

// Graph holds the routes of all vhosts as of its creation. It is immutable.
type Graph struct {
	broker *broker.Broker
	// withoutRules is set if Kafka clients may use every resource that no rule names.
	withoutRules bool
	in, out      map[Object][]edge
	// objects lists the topics and exchanges of each vhost.
	objects map[string][]Object
}

// Objects returns the topics and exchanges of a vhost. Do not modify the result.
func (g *Graph) Objects(tenant string) []Object { return g.objects[tenant] }

// Named returns the object of a kind that a name stands for, which need not exist. A topic may be
// named by its Kafka name, and the default exchange by "".
func (g *Graph) Named(kind, tenant, name string) Object {
	x, meta := Object{Kind: kind, Tenant: cmp.Or(tenant, metadata.DefaultTenant), Name: name}, g.broker.Metadata
	switch {
	case kind == Exchange:
		x.Name = cmp.Or(name, defaultExchange)
	case x.Tenant == metadata.DefaultTenant && meta.TopicOf(x.Tenant, name) == nil:
		if seen := meta.Topic(name); seen != nil {
			if own := g.broker.Jobs.Topic(seen.ID); own != nil {
				x.Name = own.Name
			}
		}
	}
	return x
}

func (g *Graph) add(kind, name string, from, to Object) {
	if from != to {
		g.out[from] = append(g.out[from], edge{Kind: kind, Name: name, From: from, To: to})
	}
}

// index orders the edges, merges equal ones, and fills g.in.
func (g *Graph) index() {
	for from, edges := range g.out {
		slices.SortFunc(edges, compareEdges)
		g.out[from] = slices.Compact(edges)
		for _, e := range g.out[from] {
			g.in[e.To] = append(g.in[e.To], e)
		}
	}
	for _, edges := range g.in {
		slices.SortFunc(edges, compareEdges)
	}
}

func compareEdges(a, b edge) int {
	objects := func(a, b Object) int {
		return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(b.Kind, a.Kind), cmp.Compare(a.Name, b.Name))
	}
	return cmp.Or(objects(a.From, b.From), objects(a.To, b.To), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
}

// leaving returns the edges on which messages leave x. A destination that the message chooses is
// not followed further, because that would list every queue.
func (g *Graph) leaving(x Object) []edge {
	trace := Object{Kind: Exchange, Tenant: x.Tenant, Name: traceExchange}
	if x.Kind != Topic && x.Kind != Exchange || x == trace {
		return g.out[x]
	}
	return append(slices.Clip(g.out[x]), edge{Kind: byTrace, From: x, To: trace})
}

// entering returns the edges on which messages arrive at x.
func (g *Graph) entering(x Object) []edge {
	edges := slices.Clip(g.in[x])
	switch {
	case x.Kind == Exchange && x.Name == traceExchange:
		for _, from := range g.objects[x.Tenant] {
			if from != x {
				edges = append(edges, edge{Kind: byTrace, From: from, To: x})
			}
		}
	case x.Kind == Topic:
		edges = append(edges, edge{Kind: byChoice, From: Object{Kind: anyQueue, Tenant: x.Tenant}, To: x})
	case x.Kind == Exchange, x.Kind == anyQueue:
		edges = append(edges, edge{Kind: byChoice, From: Object{Kind: anyExchange, Tenant: x.Tenant}, To: x})
	}
	return edges
}
