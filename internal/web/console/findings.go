package console

import (
	"cmp"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// status is a state as the template "mark" shows it.
type status struct {
	Mark string // bad, warn, off or none
	Word string
	Why  string
	rank int // lists show the lowest first
}

// finding is a finding of health, as one user sees it.
type finding struct {
	*health.Finding
	// rank is negative, and lowest for the worst finding.
	rank int
	q    *request
}

var severityMarks = map[string]string{health.Warning.String(): "warn", health.Critical.String(): "bad"}

// Badge returns the finding's severity.
func (f *finding) Badge() status {
	if f.Mute != nil {
		return status{Mark: "off", Word: "Muted"}
	}
	return status{Mark: severityMarks[f.Severity.String()], Word: capital(f.Severity.String())}
}

// status returns the mark of the finding's object in a list.
func (f *finding) status() status {
	s := status{f.Badge().Mark, capital(strings.ToLower(strings.ReplaceAll(string(f.Code), "_", " "))), f.Message, f.rank}
	if f.Mute != nil {
		s.Word, s.rank = "Muted", 0
	}
	return s
}

// CauseMeaning explains the cause, or returns "".
func (f *finding) CauseMeaning() string {
	if i := slices.IndexFunc(health.ReaderCauses, func(c health.CauseInfo) bool { return c.Cause == f.Cause }); i >= 0 {
		return health.ReaderCauses[i].Meaning
	}
	return ""
}

// The pages that show the findings of each kind of object, and of the checks that have their own page.
var (
	objectPages = map[health.Kind]string{
		health.Queue: "queue", health.Topic: "topic", health.Stream: "stream", health.Group: "group", health.Exchange: "exchange",
		health.Query: "sql-query", health.Connector: "connector", health.Mirror: "mirror",
	}
	administratorPages = map[string]string{
		"cluster": "cluster", "placement": "cluster", "clock": "cluster", "tier": "storage", "backup": "storage",
		"shovels": "shovels", "federation": "upstreams",
	}
)

// Href returns the address of the page of the finding's object, or "" if the user may open none.
func (f *finding) Href() string {
	switch o := f.Object; {
	case f.Cause == health.ObjectDeleted && f.q.all:
		return address(o.Vhost, "trash")
	case f.Cause == health.ObjectDeleted:
		return ""
	case o.Kind == health.Exchange && o.Name == access.DefaultExchange:
		return address(o.Vhost, "exchanges")
	case o.Kind == health.Topic && o.Vhost != ops.DefaultVhost: // a Redis stream
		return address(o.Vhost, "stream", "name", o.Name)
	case objectPages[o.Kind] != "":
		return address(o.Vhost, objectPages[o.Kind], "name", o.Name, "stream", f.q.c.history.streamKey(o))
	case f.q.all && administratorPages[f.Check] != "":
		return address(o.Vhost, administratorPages[f.Check])
	case o.Kind == health.Node, o.Kind == health.Cluster:
		return f.q.link("node")
	}
	return ""
}

// findingList is the argument of the template "findings".
type findingList struct {
	Rows []*finding
	// Links is set if the page is not that of the findings' object.
	Links bool
}

// keyOf gives all kinds of logs one key: they share their names, and a log has several pages.
func keyOf(o health.Object) health.Object {
	if o.Kind == health.Topic || o.Kind == health.Stream {
		o.Kind = health.Queue
	}
	return o
}

// object names an object of the request's vhost.
func (q *request) object(kind health.Kind, name string) health.Object {
	if !kind.InVhost() {
		return health.Object{Kind: kind, Name: name}
	}
	if kind == health.Exchange {
		name = cmp.Or(name, access.DefaultExchange)
	}
	return health.Object{Kind: kind, Vhost: q.vhost, Name: name}
}

func (q *request) findingsOf(o health.Object) []*finding { return q.findings().byObject[keyOf(o)] }

func (q *request) findingsWhere(wanted func(*finding) bool) (all []*finding) {
	for _, f := range q.findings().all {
		if wanted(f) {
			all = append(all, f)
		}
	}
	return all
}

// statusOf returns the mark of an object's worst finding. If it has only notes, it returns otherwise.
func (q *request) statusOf(o health.Object, otherwise status) status {
	for _, f := range q.findingsOf(o) {
		if f.Alerts() {
			return f.status()
		} else if f.Mute != nil {
			otherwise = f.status()
		}
	}
	return otherwise
}

// troubled counts the objects of a kind in the request's vhost that have a finding which alerts.
func (q *request) troubled(kind health.Kind) int {
	objects := map[health.Object]bool{}
	for _, f := range q.findings().all {
		if f.Alerts() && f.Object.Kind == kind && (!kind.InVhost() || f.Object.Vhost == q.vhost) {
			objects[f.Object] = true
		}
	}
	return len(objects)
}

// Summary returns the headline of a list of objects, such as "5 queues, 1 with a finding".
func (f *frame) Summary(total int, kind health.Kind) string {
	if n := f.q.troubled(kind); n > 0 {
		return count(total, string(kind)) + ", " + count(n) + " with a finding."
	}
	return count(total, string(kind)) + "."
}

// Flag returns the mark of an object in a list. Its Word is "" if there is none.
func (f *frame) Flag(kind health.Kind, name string) status {
	return f.q.statusOf(f.q.object(kind, name), status{})
}

// About returns an object's findings and notes.
func (f *frame) About(kind health.Kind, name string) findingList {
	return findingList{Rows: f.q.findingsOf(f.q.object(kind, name))}
}

// OfChecks returns the findings of some checks, except those of other vhosts.
func (f *frame) OfChecks(checks ...string) findingList {
	return findingList{Rows: f.q.findingsWhere(func(x *finding) bool {
		return slices.Contains(checks, x.Check) && (x.Object.Vhost == "" || x.Object.Vhost == f.q.vhost)
	})}
}
