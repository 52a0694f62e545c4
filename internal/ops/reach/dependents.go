package reach

import (
	"cmp"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// effects says what the deletion of a topic does to each kind of route that begins or ends there.
var effects = map[string]string{
	byBinding:      "is removed",
	bySubscription: "is removed",
	byDeadLetter:   "loses its target",
	byShareGroup:   "loses its topic or its dead-letter topic",
	byShovel:       "stops, or creates it again",
	byFederation:   "stops feeding it",
	byQuery:        "fails",
	byConnector:    "stops using it, fails, or creates it again",
}

// Dependents returns the routes that the deletion of a topic, queue or stream would break, by kind and name.
func (g *Graph) Dependents(x Object) (all []apitypes.Dependent) {
	t := g.broker.Metadata.TopicOf(x.Tenant, x.Name)
	keepsSubscriptions := t != nil && t.Definition != nil && metadata.KeepsSubscriptions(t.Definition)
	add := func(kind, name string) {
		effect := effects[kind]
		if kind == bySubscription && keepsSubscriptions {
			effect = "stays, and drops or dead-letters its messages until the queue is back"
		}
		if effect != "" {
			all = append(all, apitypes.Dependent{Kind: kind, Name: name, Effect: effect})
		}
	}
	for _, e := range g.out[x] {
		if e.Kind != byDeadLetter {
			add(e.Kind, e.Name)
		}
	}
	// Dead letters and shovels also arrive through exchanges.
	seen := map[Object]bool{x: true}
	for todo := []Object{x}; len(todo) > 0; todo = todo[1:] {
		for _, e := range g.in[todo[0]] {
			if e.To == x || e.Kind == byDeadLetter {
				add(e.Kind, cmp.Or(e.Name, e.From.Name))
			} else if e.Kind == byShovel {
				all = append(all, apitypes.Dependent{Kind: e.Kind, Name: e.Name, Effect: "no longer reaches it"})
			}
			if e.Name == "" && e.From.Kind == Exchange && !seen[e.From] {
				seen[e.From], todo = true, append(todo, e.From)
			}
		}
	}
	slices.SortFunc(all, func(a, b apitypes.Dependent) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Effect, b.Effect))
	})
	return slices.Compact(all)
}
