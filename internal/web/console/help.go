package console

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"

	"github.com/polylog-mq/polylog/internal/ops/health"
)

// helpPages has the part of the manual that explains each page, by the name of its template.
// The tests of internal/testkit/tidy follow these addresses.
var helpPages = map[string]string{
	"overview": "manual/start/console.html",
	"findings": "manual/operate/monitoring.html#health",
	"messages": "manual/start/console.html#messages",
	"places":   "manual/start/console.html#messages",
	"search":   "manual/guide/finding.html",
	"login":    "manual/operate/security.html#logging-in",
	"problem":  "manual/operate/troubleshooting.html",

	"queues":        "manual/guide/jobs.html",
	"queue":         "manual/guide/jobs.html",
	"dead-letters":  "manual/guide/retries.html",
	"exchanges":     "manual/guide/fan-out.html",
	"exchange":      "manual/reference/amqp.html#exchanges",
	"policies":      "manual/reference/command-line.html#policies",
	"mqtt-sessions": "manual/reference/mqtt.html#sessions-and-wills",
	"mqtt-retained": "manual/reference/mqtt.html#retained-messages",

	"topics":  "manual/start/concepts.html",
	"topic":   "manual/reference/kafka.html#topics",
	"streams": "manual/start/concepts.html#what-you-create",
	"stream":  "manual/start/concepts.html#what-you-create",
	"groups":  "manual/operate/monitoring.html#consumer-lag",
	"group":   "manual/guide/replay.html",
	"schemas": "manual/guide/schemas.html",
	"subject": "manual/guide/schemas.html#change-a-schema",

	"sql":            "manual/guide/sql.html",
	"sql-relation":   "manual/reference/sql.html",
	"sql-queries":    "manual/guide/sql.html#operate",
	"sql-query":      "manual/reference/sql-results.html",
	"connectors":     "manual/reference/connectors.html",
	"connector":      "manual/reference/connectors.html#states-and-health",
	"connector-form": "manual/start/console.html#connectors",
	"mirrors":        "manual/reference/mirrors.html",
	"mirror":         "manual/reference/mirrors.html#monitoring",
	"shovels":        "manual/reference/management.html#shovels",
	"upstreams":      "manual/reference/management.html#federation",

	"cluster":     "manual/operate/cluster.html",
	"node":        "manual/operate/running.html",
	"connections": "manual/reference/resources.html#connections",
	"production":  "manual/operate/checklist.html",
	"storage":     "manual/operate/object-storage.html",
	"deletion":    "manual/guide/deleting.html",
	"trash":       "manual/guide/deleting.html#undo-a-deletion",
	"definitions": "manual/guide/definitions.html",

	"users":       "manual/operate/security.html#permissions",
	"acls":        "manual/operate/security.html#granting-rights",
	"access":      "manual/reference/access.html#rights",
	"credentials": "manual/operate/security.html#logging-in",
	"secret":      "manual/operate/security.html#logging-in",
	"quotas":      "manual/reference/kafka.html#cluster-and-administration",
	"vhosts":      "manual/start/concepts.html#what-you-create",
}

// noManual is the key that marks the context of a request to a server without a manual.
type noManual struct{}

// WithoutManual makes the console behind h leave out its links to the manual.
func WithoutManual(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), noManual{}, true)))
	})
}

func (q *request) hasManual() bool { return q.Context().Value(noManual{}) == nil }

// HasManual reports whether the page may link to the manual.
func (f *frame) HasManual() bool { return f.q.hasManual() }

// HasManual reports whether the finding may link to the manual.
func (f *finding) HasManual() bool { return f.q.hasManual() }

// Help returns the address of the page's explanation.
func (f *frame) Help() string { return cmp.Or(helpPages[f.page], "manual/") }

// Explanation returns the address of the finding's row in the manual.
func (f *finding) Explanation() string { return ExplanationOf(f.Code, f.Object.Kind) }

// ExplanationOf returns the address of a code's row in the manual. The rows are in the catalogue's order. A code
// can have several, for different kinds of objects, and the anchors of the later ones have numbers.
func ExplanationOf(code health.Code, kind health.Kind) string {
	first, earlier := "manual/reference/health.html#"+string(code), 0
	for i := range health.Catalogue {
		switch entry := &health.Catalogue[i]; {
		case entry.Code != code:
		case !slices.Contains(entry.Kinds, kind):
			earlier++
		case earlier > 0:
			return fmt.Sprint(first, "-", earlier)
		default:
			return first
		}
	}
	return first
}

// manualCommand matches the command by which a message names a page, and a section of it.
var manualCommand = regexp.MustCompile(`'polylog manual ([a-z]+/[a-z0-9-]+)(#[\w-]+)?'`)

// Guide returns the address of the page that the next step names, or "".
func (f *finding) Guide() string {
	match := manualCommand.FindStringSubmatch(f.Remedy)
	if match == nil {
		return ""
	}
	return "manual/" + match[1] + ".html" + match[2]
}
