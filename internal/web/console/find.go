package console

import (
	"cmp"
	"encoding/json"
	"iter"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// hit is a search result.
type hit struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
	Href string `json:"href"`
	Note string `json:"note,omitempty"`
}

// find returns the objects whose names contain the search words: exact matches first, then
// prefix matches.
func find(q *request) (*view, error) {
	words := strings.Fields(strings.ToLower(q.FormValue("find")))
	want := strings.Join(words, " ")
	all := []hit{}
	for h := range q.everything(q.FormValue("places") != "") {
		in := strings.ToLower(h.Kind + " " + h.Name)
		if !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(in, w) }) {
			all = append(all, h)
		}
	}
	rank := func(h hit) int {
		switch name := strings.ToLower(h.Name); {
		case name == want:
			return 0
		case want != "" && strings.HasPrefix(name, want):
			return 1
		}
		return 2
	}
	slices.SortStableFunc(all, func(a, b hit) int { return cmp.Or(rank(a)-rank(b), apitypes.InternalLast(a.Name, b.Name)) })
	all = all[:min(len(all), maxFound)]
	q.w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(q.w).Encode(all) // fails only if the browser disconnected
	return nil, nil
}

// everything yields the searchable pages and objects in the request's vhost. If the parameter
// places is set, it yields only the objects that messages can be sent to.
func (q *request) everything(places bool) iter.Seq[hit] {
	return func(yield func(hit) bool) {
		if !places {
			for _, l := range q.navigation("") {
				if !yield(hit{"page", l.Name, l.Href, ""}) {
					return
				}
			}
			for _, g := range q.c.history.groupsOf(q) {
				if !yield(hit{"group", g.String(), g.Href(), ""}) {
					return
				}
			}
			if connectors := q.connectors(); connectors != nil {
				for _, x := range connectors.List() {
					if !yield(hit{"connector", x.Name(), q.link("connector", "name", x.Name()), ""}) {
						return
					}
				}
			}
		}
		for _, x := range q.logs().ListQueues() {
			if !yield(q.hitOf(x.Type(), x.Name())) {
				return
			}
		}
		if q.vhost != ops.DefaultVhost {
			return
		}
		for _, t := range q.logs().ListTopics() {
			if !yield(q.hitOf(t.Type, t.Name)) {
				return
			}
		}
	}
}

// hitOf returns the search result for a topic, queue or stream. Each kind's page has the kind's name.
func (q *request) hitOf(kind, name string) hit {
	return hit{kind, name, q.link(kind, "name", name), ""}
}
