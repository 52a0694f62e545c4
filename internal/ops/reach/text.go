package reach

import (
	"strings"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// phrases has the words for each kind of edge: a clause that follows the edge's source, and a noun
// phrase. NAME stands for the edge's name, TO for its destination, and WHOSE for its source as a possessive.
var phrases = map[string]struct{ clause, noun string }{
	byBinding:      {"which is bound to TO", "WHOSE binding"},
	bySubscription: {"which delivers to TO by a subscription", "WHOSE subscription"},
	byAlternate:    {"which passes unroutable messages to TO", "WHOSE alternate exchange"},
	byDeadLetter:   {"which dead-letters to TO", "WHOSE dead-letter target"},
	byShareGroup:   {"which the share group NAME dead-letters to TO", "the dead letters of the share group NAME"},
	byShovel:       {"which the shovel NAME moves to TO", "the shovel NAME"},
	byFederation:   {"which the upstream NAME federates to TO", "the upstream NAME"},
	byQuery:        {"from which the query NAME writes to TO", "the query NAME"},
	byConnector:    {"from which the connector NAME writes to TO", "the connector NAME"},
	byMirror:       {"which is copied to TO", "a mirror"},
	byTrace:        {"which tracing copies to TO", "tracing"},
	byChoice:       {"including TO", ""},
}

var grantPhrases = map[string]string{
	grantDefaultExchange: "through the exchange amq.default",
	grantPolicymaker:     "as a policymaker",
	grantAdministrator:   "as an administrator, who can change any right",
}

// describe returns a path in words. It starts at the user's end for a write, and at the target for a read.
func (s *search) describe(routes []edge, grant string) string {
	var parts []string
	if grant != "" {
		parts = append(parts, grantPhrases[grant])
	}
	for i, e := range routes {
		whose := s.nameOf(e.From) + "'s"
		if e.From == s.target {
			whose = "its"
		}
		fill := strings.NewReplacer("NAME", e.Name, "WHOSE", whose, "TO", s.nameOf(e.To)).Replace
		switch {
		case s.action == access.Produce && i == 0:
			parts = append(parts, "through "+s.nameOf(e.From), fill(phrases[e.Kind].clause))
		case s.action == access.Produce:
			parts = append(parts, fill(phrases[e.Kind].clause))
		case i == 0:
			parts = append(parts, "through "+fill(phrases[e.Kind].noun))
		default:
			parts = append(parts, "then "+fill(phrases[e.Kind].noun))
		}
	}
	if s.action == access.Consume && len(routes) > 0 {
		parts = append(parts, "from "+s.nameOf(routes[len(routes)-1].To))
	}
	return strings.Join(parts, ", ")
}

func (s *search) nameOf(x Object) string {
	meta, name := s.graph.broker.Metadata, "the queue "+x.Name
	switch t := meta.TopicOf(x.Tenant, x.Name); {
	case x == s.target:
		return "it"
	case x.Kind == outside:
		return x.Name
	case x.Kind == anyQueue:
		name = "any queue that a message names"
	case x.Kind == anyExchange:
		name = "any exchange to which a message was first published"
	case x.Kind == Exchange:
		name = "the exchange " + x.Name
	case t != nil && t.Definition == nil:
		name = "the topic " + x.Name
	case t != nil && t.Definition.IsStream():
		name = "the stream " + x.Name
	}
	if x.Tenant != s.target.Tenant {
		name += " in the vhost " + x.Tenant
	}
	return name
}
