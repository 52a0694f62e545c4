package reach

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// The values of apitypes.AccessPath.Access.
const (
	Read  = "read"
	Write = "write"
)

// Check returns how a user, with its current rights, reaches the messages of a topic or exchange.
// The user need not exist. It is safe for concurrent use.
func (g *Graph) Check(name string, target Object) apitypes.Access {
	u := newUser(g, name)
	result := apitypes.Access{
		User:   name,
		Object: target,
		Read:   u.direct(access.Consume, target),
		Write:  u.direct(access.Produce, target),
		Paths:  []apitypes.AccessPath{},
	}
	for _, s := range []*search{{action: access.Produce, word: Write}, {action: access.Consume, word: Read}} {
		s.graph, s.user, s.target = g, u, target
		s.run()
		result.Paths, result.Omitted = append(result.Paths, s.paths...), result.Omitted+s.omitted
	}
	return result
}

// search finds the paths of one direction. It walks outward from the target: against the flow of
// messages for writes, and with it for reads.
type search struct {
	graph  *Graph
	user   *user
	target Object
	action access.Action
	word   string

	// found lists the objects that are connected to the target, nearest first, and edges the edges
	// between them.
	found []Object
	edges []edge
	// inward has, for each found object, the first edge of a shortest way to the target. outward has
	// that of a shortest way to an entry, for the objects that have such a way and are no entry.
	inward, outward map[Object]edge
	// entries has the found objects at which the user is admitted, with the grant that does so.
	entries map[Object]string

	listed  map[edge]bool
	paths   []apitypes.AccessPath
	omitted int
}

// ends returns the end of an edge that is nearer to the target, and the other one.
func (s *search) ends(e edge) (near, far Object) {
	if s.action == access.Produce {
		return e.To, e.From
	}
	return e.From, e.To
}

// run lists a shortest path from each entry, and then one through each route that these leave out.
// Listing every path could take exponential time.
func (s *search) run() {
	s.inward, s.outward, s.entries, s.listed = map[Object]edge{}, map[Object]edge{}, map[Object]string{}, map[edge]bool{}
	if grant, ok := s.user.admitted(s.action, s.target); ok && grant != "" {
		s.list(nil, grant)
	} else if !ok && s.user.administers() {
		s.list(nil, grantAdministrator)
	}
	s.explore()
	s.findEntries()
	for _, x := range s.found {
		if _, ok := s.entries[x]; ok {
			s.listThrough(s.inward[x])
		}
	}
	for _, e := range s.edges {
		// Every object has edges of these two kinds, so further paths through them say nothing new.
		if _, far := s.ends(e); s.leadsToEntry(far) && !s.listed[e] && e.Kind != byTrace && e.Kind != byChoice {
			s.listThrough(e)
		}
	}
}

func (s *search) explore() {
	next := s.graph.leaving
	if s.action == access.Produce {
		next = s.graph.entering
	}
	for queue := []Object{s.target}; len(queue) > 0; queue = queue[1:] {
		if queue[0].Kind == outside {
			continue // nothing is known about the routes of another system
		}
		for _, e := range next(queue[0]) {
			_, far := s.ends(e)
			if far == s.target {
				continue
			}
			s.edges = append(s.edges, e)
			if _, seen := s.inward[far]; !seen {
				s.inward[far], s.found, queue = e, append(s.found, far), append(queue, far)
			}
		}
	}
}

// findEntries fills s.entries and s.outward.
func (s *search) findEntries() {
	var queue []Object
	for _, x := range s.found {
		if grant, ok := s.admitted(x); ok {
			s.entries[x], queue = grant, append(queue, x)
		}
	}
	byFarEnd := map[Object][]edge{}
	for _, e := range s.edges {
		_, far := s.ends(e)
		byFarEnd[far] = append(byFarEnd[far], e)
	}
	for ; len(queue) > 0; queue = queue[1:] {
		for _, e := range byFarEnd[queue[0]] {
			if near, _ := s.ends(e); near != s.target && !s.leadsToEntry(near) {
				s.outward[near], queue = e, append(queue, near)
			}
		}
	}
}

func (s *search) admitted(x Object) (grant string, ok bool) {
	switch x.Kind {
	case outside:
		return "", true
	case anyQueue, anyExchange:
		return "", s.action == access.Consume && s.readsAnything()
	}
	return s.user.admitted(s.action, x)
}

// readsAnything reports whether the user can read any object. Other vhosts count, since a route may lead there.
func (s *search) readsAnything() bool {
	for _, objects := range s.graph.objects {
		if slices.ContainsFunc(objects, func(x Object) bool { _, ok := s.user.admitted(access.Consume, x); return ok }) {
			return true
		}
	}
	return false
}

func (s *search) leadsToEntry(x Object) bool {
	_, isEntry := s.entries[x]
	_, hasWay := s.outward[x]
	return isEntry || hasWay
}

// listThrough lists a shortest path between the target and an entry that includes an edge.
func (s *search) listThrough(through edge) {
	path := []edge{through}
	near, far := s.ends(through)
	for near != s.target {
		path = append(path, s.inward[near])
		near, _ = s.ends(s.inward[near])
	}
	slices.Reverse(path)
	for e, ok := s.outward[far]; ok; e, ok = s.outward[far] {
		path = append(path, e)
		_, far = s.ends(e)
	}
	if s.action == access.Produce {
		slices.Reverse(path)
	}
	s.list(path, s.entries[far])
}

func (s *search) list(routes []edge, grant string) {
	for _, e := range routes {
		s.listed[e] = true
	}
	if len(s.paths) == maxPaths {
		s.omitted++
		return
	}
	s.paths = append(s.paths, apitypes.AccessPath{Access: s.word, Text: s.describe(routes, grant), Grant: grant, Routes: routes})
}
