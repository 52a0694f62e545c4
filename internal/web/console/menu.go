package console

// link is an entry in the navigation menu.
type link struct {
	Href, Name string
	// Heading is set on the first entry of each section of the menu.
	Heading string
	Here    bool
	Count   string
}

// menuEntryOf maps the pages that are not in the menu under their own name to their entry.
var menuEntryOf = map[string]string{
	"overview": "", "group": "groups", "queue": "queues", "topic": "topics", "stream": "streams",
	"places": "messages", "exchange": "exchanges", "subject": "schemas",
	"sql-relation": "sql", "sql-query": "sql-queries", "mirror": "mirrors",
	"connector": "connectors", "connector-form": "connectors",
}

// navigation lists the pages that the user may open, grouped by task, with a count on those that
// need attention.
func (q *request) navigation(page string) (all []link) {
	dead, behind := q.c.history.needing(q)
	failed := ""
	if n := len(q.failedQueries()); n > 0 {
		failed = count(n)
	}
	connectors := q.connectors()
	if entry, ok := menuEntryOf[page]; ok {
		page = entry
	}
	heading := ""
	add := func(visible bool, href, name, attention string) {
		if visible {
			all = append(all, link{Href: q.link(href), Name: name, Heading: heading, Here: href == page, Count: attention})
			heading = ""
		}
	}
	add(true, "", "Overview", "")
	add(true, "messages", "Messages", "")
	add(true, "search", "Find a message", "")

	heading = "Queues and routing"
	add(true, "queues", "Queues", "")
	add(true, "dead-letters", "Dead letters", dead)
	add(true, "exchanges", "Exchanges", "")
	add(q.all, "policies", "Policies", "")

	heading = "Topics and streams"
	add(true, "topics", "Topics", "")
	add(true, "streams", "Streams", "")
	add(true, "groups", "Groups", behind)
	add(true, "schemas", "Schemas", "")

	heading = "Process and move data"
	add(true, "sql", "SQL", "")
	add(true, "sql-queries", "SQL queries", failed)
	if connectors != nil {
		add(true, "connectors", "Connectors", failedConnectors(connectors))
	}
	add(q.sees, "mirrors", "Mirrors", "")
	add(q.all, "shovels", "Shovels", "")
	add(q.all, "upstreams", "Upstreams", "")

	heading = "Operate"
	add(q.all, "cluster", "Cluster", "")
	add(true, "node", "This node", "")
	add(true, "connections", "Connections", "")
	add(q.sees, "production", "Production check", "")
	add(q.all, "storage", "Object storage", "")
	add(q.all, "trash", "Trash", "")
	add(q.all, "definitions", "Export and import", "")

	heading = "Control access"
	add(q.all, "users", "Users", "")
	add(q.all, "acls", "ACLs", "")
	add(q.all, "access", "Check access", "")
	add(q.all, "credentials", "Keys and tokens", "")
	add(q.all, "quotas", "Quotas", "")
	add(q.all, "vhosts", "Vhosts", "")
	return all
}
