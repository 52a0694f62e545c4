package rabbitapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/cluster/rpc"
	"github.com/polylog-mq/polylog/internal/lib/textfile"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/definitions"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// need is the user tag that a route requires.
type need uint8

const (
	// needNothing is for routes that need no login, such as probes.
	needNothing need = iota
	// needUser admits users with any of RabbitMQ's management tags. They see only the vhosts
	// that they may access, and act with their own permissions.
	needUser
	// needUserOrMonitor is like needUser, but monitoring users see all vhosts.
	needUserOrMonitor
	// needPolicymaker is for policies, in the vhosts that the user may access.
	needPolicymaker
	// needMonitoring is for all users' connections and for node information.
	needMonitoring
	// needAdministrator is for users, vhosts and definitions.
	needAdministrator
)

// tags lists the user tags that satisfy each need.
var tags = map[need][]string{
	needUser:          {"management", access.PolicymakerTag, "monitoring", access.AdministratorTag},
	needUserOrMonitor: {"management", access.PolicymakerTag, "monitoring", access.AdministratorTag},
	needPolicymaker:   {access.PolicymakerTag, access.AdministratorTag},
	needMonitoring:    {"monitoring", access.AdministratorTag},
	needAdministrator: {access.AdministratorTag},
}

// The map lacking holds, for each need, the name that RabbitMQ's error messages use for the
// missing tag.
var lacking = map[need]string{
	needUser:          "management",
	needUserOrMonitor: "management",
	needPolicymaker:   "policymaker",
	needMonitoring:    "monitor",
	needAdministrator: "administrator",
}

// apiRoute is a row of the table of the API.
type apiRoute struct {
	pattern string
	need    need
	handle  func(*api, *request)
}

// routes lists all routes. Other paths get 404.
var routes = []apiRoute{
	{"GET /api/overview", needUserOrMonitor, (*api).overview},
	{"GET /api/whoami", needUser, (*api).whoami},
	{"GET /api/auth", needNothing, (*api).loginPage},
	{"GET /api/cluster-name", needUser, (*api).clusterName},
	{"PUT /api/cluster-name", needAdministrator, (*api).putClusterName},
	{"GET /api/nodes", needMonitoring, (*api).nodes},
	{"GET /api/nodes/{name}", needMonitoring, (*api).oneNode},
	{"GET /api/nodes/{name}/memory", needMonitoring, (*api).nodeMemory},
	{"GET /api/nodes/{name}/memory/relative", needMonitoring, (*api).nodeMemoryShares},
	{"GET /api/auth/attempts/{name}", needMonitoring, (*api).logins},
	{"DELETE /api/auth/attempts/{name}", needMonitoring, (*api).forgetLogins},
	{"GET /api/auth/attempts/{name}/source", needMonitoring, (*api).none},
	{"POST /api/rebalance/queues", needAdministrator, (*api).rebalance},
	{"GET /api/extensions", needUser, (*api).extensions},

	{"GET /api/vhosts", needUserOrMonitor, (*api).vhosts},
	{"GET /api/vhosts/{vhost}", needUserOrMonitor, (*api).vhost},
	{"PUT /api/vhosts/{vhost}", needAdministrator, (*api).putVhost},
	{"DELETE /api/vhosts/{vhost}", needAdministrator, (*api).deleteVhost},
	{"POST /api/vhosts/{vhost}/deletion/protection", needAdministrator, (*api).protectVhost},
	{"DELETE /api/vhosts/{vhost}/deletion/protection", needAdministrator, (*api).exposeVhost},
	{"GET /api/vhosts/{vhost}/permissions", needAdministrator, (*api).vhostPermissions},

	{"GET /api/exchanges", needUser, (*api).exchanges},
	{"GET /api/exchanges/{vhost}", needUser, (*api).exchanges},
	{"GET /api/exchanges/{vhost}/{name}", needUser, (*api).exchange},
	{"PUT /api/exchanges/{vhost}/{name}", needUser, (*api).putExchange},
	{"DELETE /api/exchanges/{vhost}/{name}", needUser, (*api).deleteExchange},
	{"POST /api/exchanges/{vhost}/{name}/publish", needUser, (*api).publish},
	{"GET /api/exchanges/{vhost}/{name}/bindings/source", needUser, (*api).exchangeSources},
	{"GET /api/exchanges/{vhost}/{name}/bindings/destination", needUser, (*api).exchangeDestinations},

	{"GET /api/queues", needUser, (*api).queues},
	{"GET /api/queues/detailed", needUser, (*api).queues},
	{"GET /api/queues/{vhost}", needUser, (*api).queues},
	{"GET /api/queues/{vhost}/{name}", needUser, (*api).queue},
	{"PUT /api/queues/{vhost}/{name}", needUser, (*api).putQueue},
	{"DELETE /api/queues/{vhost}/{name}", needUser, (*api).deleteQueue},
	{"DELETE /api/queues/{vhost}/{name}/contents", needUser, (*api).purgeQueue},
	{"POST /api/queues/{vhost}/{name}/get", needUser, (*api).getMessages},
	{"GET /api/queues/{vhost}/{name}/bindings", needUser, (*api).queueBindings},

	{"GET /api/bindings", needUser, (*api).bindings},
	{"GET /api/bindings/{vhost}", needUser, (*api).bindings},
	{"GET /api/bindings/{vhost}/e/{source}/{kind}/{destination}", needUser, (*api).bindingsBetween},
	{"POST /api/bindings/{vhost}/e/{source}/{kind}/{destination}", needUser, (*api).bind},
	{"GET /api/bindings/{vhost}/e/{source}/{kind}/{destination}/{key}", needUser, (*api).binding},
	{"DELETE /api/bindings/{vhost}/e/{source}/{kind}/{destination}/{key}", needUser, (*api).unbind},

	{"GET /api/connections", needUser, (*api).connections},
	{"GET /api/connections/{name}", needUser, (*api).connection},
	{"DELETE /api/connections/{name}", needUser, (*api).closeConnection},
	{"GET /api/connections/username/{user}", needUser, (*api).connections},
	{"DELETE /api/connections/username/{user}", needMonitoring, (*api).closeConnections},
	{"GET /api/connections/{name}/channels", needUser, (*api).connectionChannels},
	{"GET /api/vhosts/{vhost}/connections", needUser, (*api).connections},
	{"GET /api/channels", needUser, (*api).channels},
	{"GET /api/channels/{name}", needUser, (*api).channel},
	{"GET /api/vhosts/{vhost}/channels", needUser, (*api).channels},
	{"GET /api/consumers", needUser, (*api).consumers},
	{"GET /api/consumers/{vhost}", needUserOrMonitor, (*api).consumers},

	{"GET /api/users", needAdministrator, (*api).users},
	{"GET /api/users/without-permissions", needAdministrator, (*api).usersWithoutPermissions},
	{"POST /api/users/bulk-delete", needAdministrator, (*api).deleteUsers},
	{"GET /api/users/{user}", needAdministrator, (*api).user},
	{"PUT /api/users/{user}", needAdministrator, (*api).putUser},
	{"DELETE /api/users/{user}", needAdministrator, (*api).deleteUser},
	{"GET /api/users/{user}/permissions", needAdministrator, (*api).userPermissions},
	{"GET /api/permissions", needAdministrator, (*api).permissions},
	{"GET /api/permissions/{vhost}/{user}", needAdministrator, (*api).permission},
	{"PUT /api/permissions/{vhost}/{user}", needAdministrator, (*api).putPermission},
	{"DELETE /api/permissions/{vhost}/{user}", needAdministrator, (*api).deletePermission},
	{"GET /api/users/{user}/topic-permissions", needAdministrator, (*api).userTopicPermissions},
	{"GET /api/vhosts/{vhost}/topic-permissions", needAdministrator, (*api).topicPermissions},
	{"GET /api/topic-permissions", needAdministrator, (*api).topicPermissions},
	{"GET /api/topic-permissions/{vhost}/{user}", needAdministrator, (*api).topicPermissions},
	{"DELETE /api/topic-permissions/{vhost}/{user}/{exchange}", needAdministrator, (*api).deleteTopicPermission},
	{"PUT /api/topic-permissions/{vhost}/{user}", needAdministrator, (*api).putTopicPermission},
	{"DELETE /api/topic-permissions/{vhost}/{user}", needAdministrator, (*api).deleteTopicPermission},

	{"GET /api/policies", needUser, userPolicies.list},
	{"GET /api/policies/{vhost}", needUser, userPolicies.list},
	{"GET /api/policies/{vhost}/{name}", needUser, userPolicies.get},
	{"PUT /api/policies/{vhost}/{name}", needPolicymaker, userPolicies.put},
	{"DELETE /api/policies/{vhost}/{name}", needPolicymaker, userPolicies.remove},
	{"GET /api/operator-policies", needUser, operatorPolicies.list},
	{"GET /api/operator-policies/{vhost}", needUser, operatorPolicies.list},
	{"GET /api/operator-policies/{vhost}/{name}", needUser, operatorPolicies.get},
	{"PUT /api/operator-policies/{vhost}/{name}", needAdministrator, operatorPolicies.put},
	{"DELETE /api/operator-policies/{vhost}/{name}", needAdministrator, operatorPolicies.remove},

	{"GET /api/parameters", needPolicymaker, (*api).parameters},
	{"GET /api/parameters/{component}", needPolicymaker, (*api).parameters},
	{"GET /api/parameters/{component}/{vhost}", needPolicymaker, (*api).parameters},
	{"GET /api/parameters/{component}/{vhost}/{name}", needPolicymaker, (*api).parameter},
	{"PUT /api/parameters/{component}/{vhost}/{name}", needPolicymaker, (*api).putParameter},
	{"DELETE /api/parameters/{component}/{vhost}/{name}", needPolicymaker, (*api).deleteParameter},
	{"GET /api/global-parameters", needPolicymaker, (*api).globalParameters},
	{"GET /api/global-parameters/{name}", needPolicymaker, (*api).globalParameter},
	{"PUT /api/global-parameters/{name}", needAdministrator, (*api).putGlobalParameter},
	{"DELETE /api/global-parameters/{name}", needAdministrator, (*api).deleteGlobalParameter},
	{"GET /api/vhost-limits", needUserOrMonitor, (*api).vhostLimits},
	{"GET /api/vhost-limits/{vhost}", needUserOrMonitor, (*api).vhostLimits},
	{"PUT /api/vhost-limits/{vhost}/{name}", needAdministrator, (*api).putLimit},
	{"DELETE /api/vhost-limits/{vhost}/{name}", needAdministrator, (*api).deleteLimit},
	{"GET /api/user-limits", needAdministrator, (*api).userLimits},
	{"GET /api/user-limits/{user}", needAdministrator, (*api).userLimits},
	{"PUT /api/user-limits/{user}/{name}", needAdministrator, (*api).putLimit},
	{"DELETE /api/user-limits/{user}/{name}", needAdministrator, (*api).deleteLimit},
	{"GET /api/feature-flags", needUser, (*api).featureFlags},
	{"PUT /api/feature-flags/{name}/enable", needAdministrator, (*api).enableFeature},
	{"GET /api/deprecated-features", needUser, (*api).deprecatedFeatures},
	{"GET /api/deprecated-features/used", needUser, (*api).none},
	{"GET /api/federation-links", needMonitoring, (*api).federationLinks},
	{"GET /api/federation-links/{vhost}", needMonitoring, (*api).federationLinks},
	{"GET /api/federation-links/state/down", needMonitoring, (*api).federationLinksDown},
	{"GET /api/federation-links/{vhost}/state/down", needMonitoring, (*api).federationLinksDown},
	{"DELETE /api/federation-links/vhost/{vhost}/{id}/{node}/restart", needMonitoring, (*api).restartFederationLink},
	{"GET /api/shovels", needMonitoring, (*api).shovels},
	{"GET /api/shovels/{vhost}", needMonitoring, (*api).shovels},
	{"GET /api/shovels/vhost/{vhost}/{name}", needMonitoring, (*api).shovel},
	{"DELETE /api/shovels/vhost/{vhost}/{name}", needPolicymaker, (*api).deleteShovel},
	{"DELETE /api/shovels/vhost/{vhost}/{name}/restart", needPolicymaker, (*api).restartShovel},

	{"GET /api/definitions", needAdministrator, (*api).exportDefinitions},
	{"POST /api/definitions", needAdministrator, (*api).importDefinitions},
	{"GET /api/definitions/{vhost}", needAdministrator, (*api).exportDefinitions},
	{"POST /api/definitions/{vhost}", needAdministrator, (*api).importDefinitions},
	{"POST /api/compare-definitions", needAdministrator, (*api).compareDefinitions},
	{"POST /api/compare-definitions/{vhost}", needAdministrator, (*api).compareDefinitions},

	{"GET /api/aliveness-test/{vhost}", needUser, (*api).aliveness},
	{"GET /api/healthchecks/node", needUser, (*api).checkAlarms},
	{"GET /api/healthchecks/node/{name}", needUser, (*api).checkAlarms},
	{"GET /api/health/checks/alarms", needUser, (*api).checkAlarms},
	{"GET /api/health/checks/local-alarms", needUser, (*api).checkAlarms},
	{"GET /api/health/checks/virtual-hosts", needUser, (*api).checkFine},
	{"GET /api/health/checks/node-is-quorum-critical", needUser, (*api).checkCritical},
	{"GET /api/health/checks/node-is-mirror-sync-critical", needUser, (*api).checkCritical},
	{"GET /api/health/checks/quorum-queues-without-elected-leaders/all-vhosts", needUser, (*api).checkFine},
	{"GET /api/health/checks/quorum-queues-without-elected-leaders/vhost/{vhost}", needUser, (*api).checkFine},
	{"GET /api/health/checks/metadata-store/initialized", needUser, (*api).checkFine},
	{"GET /api/health/checks/metadata-store/initialized/with-data", needUser, (*api).checkFine},
	{"GET /api/health/checks/is-in-service", needNothing, (*api).checkService},
	{"GET /api/health/checks/below-node-connection-limit", needNothing, (*api).checkConnections},
	{"GET /api/health/checks/ready-to-serve-clients", needNothing, (*api).checkReady},
	{"GET /api/health/checks/certificate-expiration/{within}/{unit}", needUser, (*api).checkCertificates},
	{"GET /api/health/checks/port-listener/{port}", needUser, (*api).checkPort},
	{"GET /api/health/checks/protocol-listener/{protocol}", needUser, (*api).checkProtocol},
}

// request is an authorized request.
type request struct {
	w      http.ResponseWriter
	r      *http.Request
	broker *broker.Broker // may be nil with needNothing
	// request.ops acts for the user in the default vhost. It is nil with needNothing, and in
	// forwarded requests.
	ops        *ops.Operator
	who        access.Principal
	user, host string
	admin      bool
	sees       bool // the user sees all vhosts, even without access to them
	// missing lists the nodes that api.open had to leave out.
	missing rpc.Missing
}

// guard authenticates and authorizes a request, and then handles it. It responds with 503 if
// the node is not serving.
func (a *api) guard(apiRoute *apiRoute, w http.ResponseWriter, r *http.Request) {
	if apiRoute.need == needNothing { // probes are answered at once
		apiRoute.handle(a, &request{w: w, r: r, broker: a.node.Broker()})
		return
	}
	if err := a.node.Await(r.Context()); err != nil {
		fail(w, http.StatusServiceUnavailable, "service_unavailable", err.Error())
		return
	}
	b := a.node.Broker()
	who, err := a.node.Identify(r)
	if err != nil || who.Name != "" {
		a.attempts.count(err == nil)
	}
	trusted := err == nil && needsNoLogin(b, r, who)
	if trusted {
		w.Header().Set(apitypes.Trusted, "true")
	} else if err != nil || who.Name == "" {
		w.Header().Set("WWW-Authenticate", `Basic realm="RabbitMQ Management"`)
		reason := "Login failed"
		if who.Name == access.GuestName && who.NotLocal != "" {
			reason += ": guest may log in from this machine only, and " + who.NotLocal
		}
		fail(w, http.StatusUnauthorized, "not_authorized", reason)
		return
	}
	u := b.Metadata.User(who.Name)
	if !trusted && (u == nil || !slices.ContainsFunc(tags[apiRoute.need], u.HasTag)) {
		fail(w, http.StatusUnauthorized, "not_authorised", "Not "+lacking[apiRoute.need]+" user")
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxBody)
	q := &request{w: w, r: r, broker: b, who: who, user: who.Name, host: who.Host, admin: trusted || u.HasTag(access.AdministratorTag)}
	if q.ops, err = ops.NewOperator(a.node, who, ""); err != nil {
		q.refused(err)
		return
	}
	q.sees = q.admin || apiRoute.need == needUserOrMonitor && slices.ContainsFunc(tags[needMonitoring], u.HasTag)
	if vhost := r.PathValue("vhost"); vhost != "" && apiRoute.need <= needPolicymaker && b.Metadata.Tenant(vhost) && !q.maySee(vhost) {
		fail(w, http.StatusUnauthorized, "not_authorised", "User not authorised to access virtual host")
		return
	}
	for _, name := range []string{"vhost", "name", "source", "destination"} {
		if err := short(name, r.PathValue(name)); err != nil {
			fail(w, http.StatusBadRequest, "bad_request", err.Error())
			return
		}
	}
	a.handle(apiRoute, q)
}

// short returns an error if text does not fit an AMQP short string.
func short(what, text string) error {
	if len(text) > maxShort {
		return fmt.Errorf("%s is longer than %d bytes", what, maxShort)
	}
	return nil
}

// mayEnter reports whether the user may connect to a vhost. An administrator without a login (see
// LocalPrefix) may connect to every vhost.
func (q *request) mayEnter(vhost string) bool {
	if q.admin && q.user == "" {
		return q.broker.Metadata.Tenant(vhost)
	}
	return q.broker.Metadata.MayEnter(q.user, vhost)
}

// maySee reports whether the user may see a vhost's objects.
func (q *request) maySee(vhost string) bool { return q.sees || q.mayEnter(vhost) }

// tenants returns the vhost that the path names, or else all vhosts that the user may see. If
// ok is false, it has written an error response.
func (q *request) tenants() (names []string, ok bool) {
	if vhost := q.r.PathValue("vhost"); vhost != "" {
		if !q.broker.Metadata.Tenant(vhost) {
			q.noVhost()
			return nil, false
		}
		return []string{vhost}, true
	}
	for name := range q.broker.Metadata.Tenants() {
		if q.maySee(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, true
}

// read decodes the body, which may be empty. On failure it writes an error response and returns
// false.
func (q *request) read(v any) bool {
	text, err := textfile.Read(q.r.Body)
	if err == nil {
		err = definitions.CheckValues(text, definitions.MaxValues)
	}
	if err == nil && json.Valid(text) {
		err = json.Unmarshal(text, v) // a Decoder would copy the text
	} else if err == nil { // the body may be empty, or have trailing data
		err = json.NewDecoder(bytes.NewReader(text)).Decode(v)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		reason := "not_json"
		if _, ok := errors.AsType[*json.SyntaxError](err); !ok && !errors.Is(err, io.ErrUnexpectedEOF) {
			reason = "the body is not what is expected: " + err.Error()
		}
		fail(q.w, http.StatusBadRequest, "bad_request", reason)
		return false
	}
	return true
}

// answer writes v as the response, reduced to the requested columns.
func (q *request) answer(v any) {
	paths := q.columns()
	if paths == nil {
		write(q.w, http.StatusOK, v)
		return
	}
	if p, ok := v.(*page); ok {
		p.Items = q.picked(p.Items, paths)
		write(q.w, http.StatusOK, p)
		return
	}
	write(q.w, http.StatusOK, q.picked(v, paths))
}

// picked returns the fields of v that paths name. Values other than objects and lists of
// objects are returned unchanged.
func (q *request) picked(v any, paths [][]string) any {
	g, err := generic(v)
	if err != nil {
		return v
	}
	return pick(g, paths)
}

// done responds to a change with 201 if an object was created, and 204 otherwise.
func (q *request) done(created bool) {
	if created {
		q.w.WriteHeader(http.StatusCreated)
		return
	}
	q.w.WriteHeader(http.StatusNoContent)
}

func (q *request) notFound() { fail(q.w, http.StatusNotFound, "Object Not Found", "Not Found") }

// noVhost responds with 404 for an unknown vhost, with RabbitMQ's error text.
func (q *request) noVhost() {
	if q.r.Method == http.MethodPut {
		fail(q.w, http.StatusNotFound, "Object Not Found", "vhost_not_found")
		return
	}
	q.notFound()
}

// refused writes the response for a broker error.
func (q *request) refused(err error) {
	status, what := statusOf(err)
	fail(q.w, status, what, err.Error())
}

// invalid writes the response for a broker error, in RabbitMQ's format for invalid policies and
// parameters.
func (q *request) invalid(err error) {
	status, what := statusOf(err)
	if status == http.StatusBadRequest {
		err = fmt.Errorf("Validation failed\n\n%w\n", err)
	}
	fail(q.w, status, what, err.Error())
}

// lacks reports whether a required field is missing from the body, and if so writes RabbitMQ's
// error response.
func (q *request) lacks(has map[string]bool) bool {
	var missing []string
	for _, name := range slices.Sorted(maps.Keys(has)) {
		if !has[name] {
			missing = append(missing, "{key_missing,"+name+"}")
		}
	}
	if missing != nil {
		fail(q.w, http.StatusBadRequest, "bad_request", "["+strings.Join(missing, ",")+"]")
	}
	return missing != nil
}

// statusOf returns RabbitMQ's status and error name for an error of the broker.
func statusOf(err error) (status int, what string) {
	status = definitions.StatusOf(err)
	return status, statusNames[status]
}

var statusNames = map[int]string{
	http.StatusServiceUnavailable: "service_unavailable", http.StatusUnauthorized: "not_authorised",
	http.StatusNotFound: "Object Not Found", http.StatusBadRequest: "bad_request",
}

func fail(w http.ResponseWriter, status int, what, reason string) {
	write(w, status, map[string]string{"error": what, "reason": reason})
}

// write writes a JSON response without a trailing newline, as RabbitMQ does: clients embed the
// body in their error messages.
func write(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-cache")
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		status = http.StatusInternalServerError
	}
	w.WriteHeader(status)
	_, _ = w.Write(bytes.TrimSuffix(b.Bytes(), []byte("\n"))) // fails only if the client disconnected
}

// define makes an administrator's change, and writes the response.
func (q *request) define(change func(context.Context, *ops.Definer) (created bool, err error)) {
	var created bool
	d, err := q.ops.Definer(q.r.Context())
	if err == nil {
		created, err = change(q.r.Context(), d)
	}
	q.changed(created, err)
}

// called describes an object in messages.
func called(noun, name, vhost string) string {
	return fmt.Sprintf("%s '%s' in vhost '%s'", noun, name, vhost)
}
