package console

import (
	"maps"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/browse"
	"github.com/polylog-mq/polylog/internal/security/audit"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// request is an HTTP request with its user and vhost.
type request struct {
	*http.Request
	c     *console
	w     http.ResponseWriter
	route *pageRoute
	users *ops.Directory // nil while the node starts

	who access.Principal
	// After a login through OpenID Connect, request.person is the name of the person who acts
	// as the Polylog user.
	person string
	// request.all is set for an administrator, who may do everything, as in the API under /v1/.
	// request.sees is set if the user may see all vhosts.
	all, sees bool
	vhost     string
	// silent is set by the pages that list objects. They show the figures of its shards as unknown.
	silent ops.Silent
	// request.ops acts for the user in the vhost. It is nil on pages that need no login, and
	// if the user may not enter the vhost.
	ops *ops.Operator
	// judged is nil until request.findings has been called for the page.
	judged *judged
	// request.live is set when the page is rendered for a live update.
	live bool
}

func wrong(format string, args ...any) error {
	return ops.Errorf(ops.Invalid, format, args...)
}

func missing(what, name string) error {
	return ops.Errorf(ops.NotFound, "there is no %s called %q", what, name)
}

// identify authenticates the request by its session cookie, by API credentials, or as a trusted
// local client. It reports whether that succeeded.
func (q *request) identify() bool {
	if name, ok := q.c.sessions.user(q); ok {
		return q.setUser(name)
	}
	who, err := q.c.node.Identify(q.Request)
	if err != nil || who.Name != "" {
		return err == nil && q.setUser(who.Name)
	}
	return q.actAs(who)
}

// stillLoggedIn reports whether the login with which a long request began is still valid, and may
// still use the route. A login that has ended does not become that of a trusted local client.
func (q *request) stillLoggedIn() bool {
	before := q.who
	return q.identify() && q.who.Name == before.Name && q.users.IsCurrent(before) && q.enter() == nil
}

// audit records the user and the form's target for the audit log.
func (q *request) audit() {
	e := audit.RequestOf(q.Context())
	e.Who.Name, e.Who.Tenant, e.Target = q.who.Name, q.FormValue("vhost"), q.FormValue("name")
	if q.person != "" {
		e.Who.Name += " (" + q.person + ")"
	}
}

// setUser sets the request's user, and reports whether that user may use the console.
func (q *request) setUser(name string) bool {
	return q.actAs(q.users.LoggedIn(access.Principal{Host: hostOf(q.RemoteAddr)}, name))
}

// actAs is setUser for a principal. It changes nothing if the principal may not use the console.
func (q *request) actAs(who access.Principal) bool {
	role := q.users.RoleOf(who)
	if role == ops.NoRole {
		return false
	}
	q.who, q.all, q.sees = who, role == ops.Administrator, role >= ops.Monitoring
	return true
}

// enter determines the request's vhost, and checks the permission that its route requires.
func (q *request) enter() error {
	q.vhost = q.FormValue("vhost")
	if q.route.need == nobody {
		return nil
	}
	stream := q.FormValue("stream")
	if q.route.kafka || q.route.need == readGroup && stream == "" {
		q.vhost = ops.DefaultVhost
	}
	if q.vhost == "" {
		q.vhost = ops.DefaultVhost
		if !q.users.MayEnter(q.who, q.vhost) {
			if others := q.users.VhostsOf(q.who); len(others) > 0 {
				q.vhost = others[0]
			}
		}
	}
	var err error
	q.ops, err = ops.Enter(q.c.node, q.who, q.vhost)
	if ops.KindOf(err) == ops.NotFound {
		return missing("vhost", q.vhost)
	} else if err != nil {
		return err
	}
	switch q.route.need {
	case administrator:
		return q.ops.RequireAdministrator()
	case monitoring:
		return q.ops.RequireMonitoring()
	}
	if q.route.need.action == 0 {
		return nil
	}
	if q.route.need == readGroup {
		return q.mayUseGroup(q.FormValue("name"), stream)
	}
	return q.may(q.route.need.action, q.route.need.on, q.FormValue("name"))
}

// logs returns the operations that read topics and queues for the user. It needs request.ops.
func (q *request) logs() *browse.Operator { return browse.For(q.ops) }

// mayUseGroup returns nil if the user may read as a member of a group. For a Redis group
// (stream != ""), permission to read the stream is enough.
func (q *request) mayUseGroup(name, stream string) error {
	if stream != "" {
		return q.mayRead(stream)
	}
	return q.may(readGroup.action, readGroup.on, name)
}

// may returns nil if the user may perform an action in the request's vhost.
func (q *request) may(a access.Action, on access.Type, name string) error {
	if q.all {
		return nil
	}
	if q.ops == nil { // the navigation menu of an error page asks too
		return ops.OutsideVhost(q.who, q.vhost)
	}
	return q.ops.Authorize(a, on, name)
}

// number parses an integer request parameter in [low, high]. It returns def if the parameter is
// missing.
func (q *request) number(name string, def, low, high int64) (int64, error) {
	text := strings.TrimSpace(q.FormValue(name))
	if text == "" {
		return def, nil
	}
	n, err := strconv.ParseInt(strings.ReplaceAll(text, ",", ""), 10, 64)
	switch {
	case err != nil:
		return 0, wrong("%s is not a whole number: %q", name, text)
	case n < low || n > high:
		if high == math.MaxInt64 {
			return 0, wrong("%s must be %d or more", name, low)
		}
		return 0, wrong("%s must be %d to %d", name, low, high)
	}
	return n, nil
}

// queueField returns a form field that names a queue. Surrounding spaces are removed unless a queue
// has exactly that name.
func (q *request) queueField(field string) string {
	name := q.FormValue(field)
	if x, _ := q.logs().Lookup(name); x.IsQueue {
		return name
	}
	return strings.TrimSpace(name)
}

// link returns the relative URL of a page in the request's vhost.
func (q *request) link(page string, pairs ...string) string { return address(q.vhost, page, pairs...) }

// address returns the relative URL of a page. Query parameters with empty values are omitted.
func address(vhost, page string, pairs ...string) string {
	values := url.Values{}
	if vhost != "" && vhost != ops.DefaultVhost {
		values.Set("vhost", vhost)
	}
	for i := 0; i+1 < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			values.Set(pairs[i], pairs[i+1])
		}
	}
	if page == "" {
		page = "./"
	}
	if len(values) == 0 {
		return page
	}
	return page + "?" + values.Encode()
}

// with returns this page's URL with the given query parameters (name, value, ...) replaced.
func (q *request) with(pairs ...string) string {
	values := url.Values{}
	maps.Copy(values, q.URL.Query())
	for _, gone := range []string{"note", "skip"} {
		values.Del(gone)
	}
	for i := 0; i+1 < len(pairs); i += 2 {
		values.Del(pairs[i])
		if pairs[i+1] != "" {
			values.Set(pairs[i], pairs[i+1])
		}
	}
	page := strings.TrimPrefix(q.URL.Path, "/")
	if page == "" {
		page = "./"
	}
	if len(values) == 0 {
		return page
	}
	return page + "?" + values.Encode()
}
