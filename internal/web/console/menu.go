package console

import "github.com/polylog-mq/polylog/internal/ops/health"

// link is an entry in the navigation menu.
type link struct {
	Href, Name string
	// Heading is set on the first entry of each section of the menu.
	Heading string
	Here    bool
	Count   int
}

// menuEntryOf maps the pages that are not in the menu under their own name to their entry.
var menuEntryOf = map[string]string{
	"overview": "", "group": "groups", "queue": "queues", "topic": "topics", "stream": "streams",
	"places": "messages", "exchange": "exchanges", "subject": "schemas",
	"sql-relation": "sql", "sql-query": "sql-queries", "mirror": "mirrors",
	"connector": "connectors", "connector-form": "connectors", "mqtt-retained": "mqtt-sessions",
}

// navigation lists the pages that the user may open, grouped by task, each with the number of its
// objects that have a finding.
func (q *request) navigation(page string) (all []link) {
	alerting := q.findingsWhere((*finding).Alerts)
	dead := q.findingsWhere(func(f *finding) bool {
		return f.Alerts() && f.Code == health.DeadLettersParked && f.Object.Vhost == q.vhost
	})
	if entry, ok := menuEntryOf[page]; ok {
		page = entry
	}
	heading := ""
	add := func(visible bool, href, name string, attention int) {
		if visible {
			all = append(all, link{Href: q.link(href), Name: name, Heading: heading, Here: href == page, Count: attention})
			heading = ""
		}
	}
	add(true, "", "Overview", 0)
	add(true, "findings", "Findings and rules", len(alerting))
	add(true, "messages", "Messages", 0)
	add(true, "search", "Find a message", 0)

	heading = "Queues and routing"
	add(true, "queues", "Queues", q.troubled(health.Queue))
	add(true, "dead-letters", "Dead letters", len(dead))
	add(true, "exchanges", "Exchanges", q.troubled(health.Exchange))
	add(q.all, "policies", "Policies", 0)
	add(q.all, "mqtt-sessions", "MQTT", 0)

	heading = "Topics and streams"
	add(true, "topics", "Topics", q.troubled(health.Topic))
	add(true, "streams", "Streams", q.troubled(health.Stream))
	add(true, "groups", "Groups", q.troubled(health.Group))
	add(true, "schemas", "Schemas", 0)

	heading = "Process and move data"
	add(true, "sql", "SQL", 0)
	add(true, "sql-queries", "SQL queries", q.troubled(health.Query))
	add(q.connectors() != nil, "connectors", "Connectors", q.troubled(health.Connector))
	add(q.sees, "mirrors", "Mirrors", q.troubled(health.Mirror))
	add(q.all, "shovels", "Shovels", q.troubled(health.Shovel))
	add(q.all, "upstreams", "Upstreams", q.troubled(health.Upstream))

	heading = "Operate"
	add(q.all, "cluster", "Cluster", 0)
	add(true, "node", "This node", 0)
	add(true, "connections", "Connections", 0)
	add(q.sees, "production", "Production check", 0)
	add(q.all, "storage", "Object storage", 0)
	add(q.all, "trash", "Trash", 0)
	add(q.all, "definitions", "Export and import", 0)

	heading = "Control access"
	add(q.all, "users", "Users", 0)
	add(q.all, "acls", "ACLs", 0)
	add(q.all, "access", "Check access", 0)
	add(q.all, "credentials", "Keys and tokens", 0)
	add(q.all, "quotas", "Quotas", 0)
	add(q.all, "vhosts", "Vhosts", 0)
	return all
}
