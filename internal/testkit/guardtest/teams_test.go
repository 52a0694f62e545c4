package guardtest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// teamRoute is a request about the objects of team a, whose names start with "a-".
type teamRoute struct {
	// pattern is the route, and name and query complete its path.
	pattern, name, query, body string
	// needs has a letter for each right that the request needs: c, w and r for configure, write and
	// read, d to describe, and m for the tag monitoring. A list omits the objects instead of refusing.
	needs string
	list  bool
	// status is the start of the status that the team gets, if that is not "20".
	status string
}

// theRedrive stands for the id of the team's running redrive.
const theRedrive = "REDRIVE"

// teamRoutes has a row for each route of /v1/ that users other than administrators may use.
var teamRoutes = []teamRoute{
	{pattern: "GET /v1/queues", needs: "d", list: true},
	{pattern: "GET /v1/queues/{name}", name: "a-queue", needs: "d"},
	{pattern: "PUT /v1/queues/{name}", name: "a-new", body: `{"durable":true}`, needs: "c"},
	{pattern: "PUT /v1/queues/{name}", name: "a-sqs", body: `{"type":"sqs","settings":{"dead-letter-target":"a-failed-sqs","delivery-limit":"3"}}`, needs: "crw"},
	{pattern: "PATCH /v1/queues/{name}", name: "a-queue", body: `{"settings":{"max-length":"9"}}`, needs: "c"},
	{pattern: "GET /v1/messages", query: "text=x&in=a-queue", needs: "r"},
	{pattern: "POST /v1/queues/{name}/peek", name: "a-queue", needs: "r"},
	{pattern: "POST /v1/queues/{name}/purge", name: "a-queue", needs: "r"},
	{pattern: "POST /v1/queues/{name}/purge", name: "a-queue", query: "all=true", needs: "r"},
	{pattern: "POST /v1/queues/{name}/redrive", name: "a-queue", body: `{"to":"a-topic"}`, needs: "rw"},
	{pattern: "GET /v1/queues/{name}/schedule", name: "a-queue", needs: "d"},
	{pattern: "POST /v1/queues/{name}/schedule/cancel", name: "a-queue", needs: "r", status: "404"},
	{pattern: "POST /v1/queues/{name}/schedule/now", name: "a-queue", needs: "r", status: "404"},
	{pattern: "GET /v1/operations", needs: "r", list: true},
	{pattern: "POST /v1/operations/{name}/pause", name: theRedrive, needs: "r"},
	{pattern: "POST /v1/operations/{name}/resume", name: theRedrive, needs: "r"},
	{pattern: "POST /v1/operations/{name}/stop", name: theRedrive, needs: "r"},

	{pattern: "POST /v1/health/rules", body: `{"kind":"queue","name":"a-queue"}`, needs: "c"},
	{pattern: "POST /v1/health/rules", body: `{"kind":"exchange","name":"a-exchange"}`, needs: "c"},
	{pattern: "POST /v1/health/rules", body: `{"kind":"group","name":"a-group"}`, needs: "c"},
	{pattern: "POST /v1/health/rules", body: `{"kind":"group","name":"workers","stream":"a-redis"}`, needs: "c"},
	{pattern: "GET /v1/health/rules", needs: "d", list: true},
	{pattern: "POST /v1/health/rules/remove", body: `{"kind":"queue","name":"a-queue"}`, needs: "c"},

	{pattern: "GET /v1/exchanges", needs: "d", list: true},
	{pattern: "GET /v1/exchanges/{name}", name: "a-exchange", needs: "d"},
	{pattern: "PUT /v1/exchanges/{name}", name: "a-new", body: `{"type":"fanout"}`, needs: "c"},
	{pattern: "PUT /v1/exchanges/{name}", name: "a-first", body: `{"type":"fanout","arguments":{"alternate-exchange":"a-exchange"}}`, needs: "crw"},
	{pattern: "POST /v1/bindings", body: `{"source":"a-exchange","destination":"a-queue"}`, needs: "rw"},
	{pattern: "GET /v1/bindings", needs: "d", list: true},
	{pattern: "POST /v1/bindings/remove", body: `{"source":"a-exchange","destination":"a-queue"}`, needs: "rw"},
	{pattern: "DELETE /v1/exchanges/{name}", name: "a-exchange", needs: "c"},

	{pattern: "PUT /v1/sns-topics/{name}", name: "a-sns", needs: "c"},
	{pattern: "GET /v1/sns-topics", needs: "d", list: true},
	{pattern: "GET /v1/sns-topics/{name}", name: "a-sns", needs: "d"},
	{pattern: "PATCH /v1/sns-topics/{name}", name: "a-sns", body: `{"tags":{"k":"v"}}`, needs: "c"},
	{pattern: "POST /v1/sns-topics/{name}/subscriptions", name: "a-sns", body: `{"queue":"a-queue"}`, needs: "rw"},
	{pattern: "PATCH /v1/sns-topics/{name}/subscriptions", name: "a-sns", query: "subscription=a-queue", body: `{"attributes":{"RawMessageDelivery":"true"}}`, needs: "rw"},
	{pattern: "DELETE /v1/sns-topics/{name}/subscriptions", name: "a-sns", query: "subscription=a-queue", needs: "rw"},
	{pattern: "DELETE /v1/sns-topics/{name}", name: "a-sns", needs: "c"},

	{pattern: "PUT /v1/groups/{name}", name: "a-group", body: `{"topic":"a-topic"}`, needs: "r"},
	{pattern: "GET /v1/groups", needs: "g", list: true},
	{pattern: "GET /v1/groups/{name}", name: "a-group", needs: "r"},
	{pattern: "POST /v1/groups/{name}/seek", name: "a-group", body: `{"to":"end"}`, needs: "r"},
	{pattern: "DELETE /v1/groups/{name}/offsets", name: "a-group", query: "topic=a-topic", needs: "cr"},
	{pattern: "PUT /v1/groups/{name}", name: "a-second", body: `{"topic":"a-topic"}`, needs: "r"},
	{pattern: "DELETE /v1/groups/{name}", name: "a-second", needs: "cr"},
	{pattern: "PUT /v1/groups/{name}", name: "workers", query: "stream=a-redis", needs: "r"},
	{pattern: "GET /v1/groups/{name}", name: "workers", query: "stream=a-redis", needs: "r"},
	{pattern: "GET /v1/groups/{name}/pending", name: "workers", query: "stream=a-redis", needs: "r"},
	{pattern: "POST /v1/groups/{name}/ack", name: "workers", query: "stream=a-redis", body: `{"ids":["1-1"]}`, needs: "r"},
	{pattern: "POST /v1/groups/{name}/claim", name: "workers", query: "stream=a-redis", body: `{"ids":["1-1"],"consumer":"c"}`, needs: "r"},
	{pattern: "DELETE /v1/groups/{name}/consumers", name: "workers", query: "stream=a-redis&consumer=gone", needs: "r", status: "404"},
	{pattern: "DELETE /v1/groups/{name}", name: "workers", query: "stream=a-redis", needs: "r"},

	{pattern: "PUT /v1/streams/{name}", name: "a-kinesis", body: `{"type":"kinesis","shards":1}`, needs: "c"},
	{pattern: "GET /v1/streams", needs: "d", list: true},
	{pattern: "GET /v1/streams/{name}", name: "a-kinesis", needs: "d"},
	{pattern: "PATCH /v1/streams/{name}", name: "a-kinesis", body: `{"retentionHours":48}`, needs: "c"},
	{pattern: "POST /v1/streams/{name}/split", name: "a-kinesis", body: `{"shard":"shardId-000000000000"}`, needs: "c"},
	{pattern: "POST /v1/streams/{name}/merge", name: "a-kinesis", body: `{"shard":"shardId-000000000001","adjacent":"shardId-000000000002"}`, needs: "c"},
	{pattern: "PUT /v1/streams/{name}/consumers", name: "a-kinesis", query: "consumer=c", needs: "r"},
	{pattern: "DELETE /v1/streams/{name}/consumers", name: "a-kinesis", query: "consumer=c", needs: "r"},
	{pattern: "GET /v1/streams/{name}/entries", name: "a-redis", needs: "r"},
	{pattern: "POST /v1/streams/{name}/trim", name: "a-redis", body: `{"keep":0}`, needs: "c"},
	{pattern: "DELETE /v1/streams/{name}", name: "a-redis", needs: "c"},
	{pattern: "GET /v1/sorted-sets", needs: "d", list: true},
	{pattern: "GET /v1/channels", needs: "d", list: true},

	{pattern: "GET /v1/topics", needs: "d", list: true},
	{pattern: "GET /v1/topics/{name}", name: "a-topic", needs: "d"},
	{pattern: "PUT /v1/topics/{name}", name: "a-new-topic", needs: "c"},
	{pattern: "PATCH /v1/topics/{name}", name: "a-topic", body: `{"set":{"retention.ms":"9999999"}}`, needs: "c"},
	{pattern: "PATCH /v1/topics/{name}", name: "a-topic", body: `{"partitions":2}`, needs: "c"},
	{pattern: "POST /v1/topics/{name}/trim", name: "a-topic", body: `{"before":0}`, needs: "c"},
	{pattern: "POST /v1/topics/{name}/purge", name: "a-topic", needs: "c"},
	{pattern: "GET /v1/deletions/{name}", name: "a-topic", needs: "c"},
	{pattern: "DELETE /v1/topics/{name}", name: "a-topic", needs: "c"},
	{pattern: "DELETE /v1/queues/{name}", name: "a-queue", needs: "c"},

	{pattern: "GET /v1/production-check", needs: "m"},
	{pattern: "GET /v1/mirrors", needs: "m"},
	{pattern: "GET /v1/mirrors/{name}", name: "none", needs: "m", status: "404"},
}

// withOwnTests lists the other routes that need no administrator. They do not depend on a team's rights, or need no tag.
var withOwnTests = []string{
	"GET /v1/openapi.yaml", "GET /v1/health", "GET /v1/node", "GET /v1/connections", "DELETE /v1/connections/{name}",
	"POST /v1/webhooks/{name}", "POST /v1/topics/{name}/records", "POST /v1/queues/{name}/messages",
}

// teamUsers are tried in this order, so the first that may make a change is the team, or else the monitor.
var teamUsers = []struct {
	name, tag, tenant, configure, write, read string
	// has lists the user's rights on the objects of team a, as in teamRoute.needs. g is to describe groups.
	has string
}{
	{"team", "management", "/", "^a-", "^a-", "^a-", "cwrdg"},
	{"monitor", "monitoring", "other", "", "", "", "dgm"},
	{"reader", "management", "/", "", "", "^a-", "rdg"},
	{"writer", "management", "/", "", "^a-", "", "wd"},
	{"configurer", "policymaker", "/", "^a-", "", "", "cdg"},
	{"no-rights", "management", "/", "", "", "", ""},
	{"other-team", "management", "/", "^b-", "^b-", "^b-", ""},
	{"other-vhost", "management", "other", ".*", ".*", ".*", ""},
	{"denied", "management", "/", ".*", ".*", ".*", ""},
	{"no-tag", "application", "/", "^a-", "^a-", "^a-", ""},
}

// as makes a request as a user, and returns the status line and the body.
func (n *node) as(user, route, body string) string {
	n.t.Helper()
	return n.ask(&httpProtocol, n.connect(&httpProtocol, ""), httpRequest(route, basic(user, password), body))
}

// startWithTeam returns a node with teamUsers and team a's objects, and the id of a redrive that runs for hours.
func startWithTeam(t *testing.T) (n *node, redrive string) {
	n = start(t)
	n.define("PUT /v1/tenants/other", "{}")
	for _, u := range teamUsers {
		n.define("PUT /v1/users/"+u.name, `{"password":%q,"tags":[%q]}`, password, u.tag)
		n.define("PUT /v1/users/"+u.name+"/permission?tenant="+u.tenant, `{"configure":%q,"write":%q,"read":%q}`, u.configure, u.write, u.read)
	}
	for _, resource := range []string{"topic", "exchange", "group"} {
		n.define("POST /v1/rules", `[{"principal":"denied","permission":"deny","operation":"all","resource":%q,"pattern":"prefixed","name":"a-"}]`, resource)
	}
	for _, name := range []string{"a-queue", "a-slow", "a-moved", "b-queue"} {
		n.define("PUT /v1/queues/"+name, `{"durable":true}`)
	}
	n.define("PUT /v1/queues/a-failed-sqs", `{"type":"sqs"}`)
	n.define("PUT /v1/topics/a-topic", `{"partitions":1}`)
	n.define("PUT /v1/streams/a-redis", `{"type":"redis"}`)
	n.define("PUT /v1/exchanges/a-exchange", `{"type":"fanout"}`)
	n.wantRedis(true, root, "ZADD a-set 1 x")
	_, _ = n.connect(&redisProtocol, root).Write([]byte("SUBSCRIBE a-channel\r\n"))
	n.eventually("the channel has a subscriber", func() bool { return len(n.Broker().PubSub.List()) > 0 })

	messages := "[" + strings.Repeat(`{"value":"x"},`, 5000) + `{"value":"x"}]`
	n.ask(&httpProtocol, n.connect(&httpProtocol, ""),
		httpRequest("POST /v1/queues/a-slow/messages", "Content-Type: application/json\r\n", messages))
	o, err := ops.NewOperator(n.Server, access.Principal{Loopback: true}, "")
	if err == nil {
		_, err = o.StartOperation(t.Context(), "a-slow", &ops.OperationSpec{Redrive: apitypes.Redrive{To: "a-moved", Rate: 1}})
	}
	if err != nil {
		t.Fatal(err)
	}
	operations, _ := o.Operations(t.Context())
	return n, operations[0].ID
}

// TestRoutesNeedTheRightsOfTheirObjects asks as the users who must be refused first. The team's own
// request then shows that they have changed nothing that it needs, and that the request was valid.
func TestRoutesNeedTheRightsOfTheirObjects(t *testing.T) {
	t.Parallel()
	n, redrive := startWithTeam(t)
	for _, r := range teamRoutes {
		route := strings.Replace(r.pattern, "{name}", strings.Replace(r.name, theRedrive, redrive, 1), 1) + "?" + r.query
		var allowed []string
		for _, u := range teamUsers {
			if strings.Trim(r.needs, u.has) == "" {
				allowed = append(allowed, u.name)
				continue
			}
			answer := n.as(u.name, route, r.body)
			hides := (r.list || r.name == theRedrive) && !strings.Contains(answer, `"a-`) &&
				strings.HasPrefix(answer, map[bool]string{true: "200", false: "404"}[r.list])
			if !hides && !strings.HasPrefix(answer, "403") {
				t.Errorf("%s is not refused to %s: %.300s", route, u.name, answer)
			}
		}
		for i, user := range allowed {
			switch answer := n.as(user, route, r.body); {
			case strings.HasPrefix(answer, "401"), strings.HasPrefix(answer, "403"), i == 0 && !strings.HasPrefix(answer, cmp.Or(r.status, "20")):
				t.Errorf("%s fails for %s: %.300s", route, user, answer)
			case r.list && (!strings.Contains(answer, `"a-`) || user != "monitor" && strings.Contains(answer, hidden)):
				t.Errorf("%s lists the wrong objects for %s: %.300s", route, user, answer)
			}
		}
	}
}

// TestOtherRoutesNeedAnAdministrator fails for a route that is opened without a row in teamRoutes.
func TestOtherRoutesNeedAnAdministrator(t *testing.T) {
	t.Parallel()
	n, _ := startWithTeam(t)
	var document struct {
		Paths map[string]map[string]struct{ Description string }
	}
	if err := yaml.Unmarshal([]byte(strings.TrimPrefix(n.as(root, "GET /v1/openapi.yaml", ""), "200 OK ")), &document); err != nil {
		t.Fatal(err)
	}
	for _, pattern := range n.promised("http") {
		method, path, _ := strings.Cut(pattern, " ")
		if !strings.HasPrefix(path, "/v1/") || strings.HasPrefix(path, "/v1/management/") || slices.Contains(withOwnTests, pattern) {
			continue // the routes under /v1/management/ are RabbitMQ's
		}
		says := document.Paths[path][strings.ToLower(method)].Description
		hasRow := slices.ContainsFunc(teamRoutes, func(r teamRoute) bool { return r.pattern == pattern })
		if hasRow == (says == "Requires an administrator.") {
			t.Errorf("%s says %q, but teamRoutes has a row for it: %t", pattern, says, hasRow)
		}
		if hasRow {
			continue
		}
		for _, user := range []string{"team", "monitor", "configurer"} {
			if answer := n.as(user, wildcard.ReplaceAllString(pattern, "a-queue"), "{}"); !strings.HasPrefix(answer, "403") {
				t.Errorf("%s is not refused to %s: %.300s", pattern, user, answer)
			}
		}
	}
}

// TestTeamCannotRouteAcrossItsBorder: each of these requests has one end at the other team.
func TestTeamCannotRouteAcrossItsBorder(t *testing.T) {
	t.Parallel()
	n, _ := startWithTeam(t)
	n.define("PUT /v1/exchanges/b-exchange", `{"type":"fanout"}`)
	n.define("PUT /v1/queues/b-sqs", `{"type":"sqs"}`)
	n.define("PUT /v1/sns-topics/a-sns", "{}")
	n.define("PUT /v1/sns-topics/b-sns", "{}")
	for _, r := range [][2]string{
		{"POST /v1/queues/a-queue/redrive", `{"to":"b-queue"}`},
		{"POST /v1/queues/b-queue/redrive", `{"to":"a-queue"}`},
		{"POST /v1/bindings", `{"source":"b-exchange","destination":"a-queue"}`},
		{"POST /v1/bindings", `{"source":"a-exchange","destination":"b-queue"}`},
		{"POST /v1/bindings", `{"source":"a-exchange","destination":"b-exchange","destinationType":"exchange"}`},
		{"POST /v1/sns-topics/b-sns/subscriptions", `{"queue":"a-queue"}`},
		{"POST /v1/sns-topics/a-sns/subscriptions", `{"queue":"b-queue"}`},
		{"PUT /v1/exchanges/a-new", `{"type":"fanout","arguments":{"alternate-exchange":"b-exchange"}}`},
		{"PUT /v1/queues/a-new", `{"arguments":{"x-dead-letter-exchange":"b-exchange"}}`},
		{"PUT /v1/queues/a-new", `{"arguments":{"x-dead-letter-exchange":""}}`},
		{"PUT /v1/queues/a-new", `{"arguments":{"x-dead-letter-exchange":"","x-dead-letter-routing-key":"b-queue"}}`},
		{"PUT /v1/queues/a-new", `{"settings":{"dead-letter-target":"b-queue"}}`},
		{"PUT /v1/queues/a-new", `{"type":"sqs","settings":{"dead-letter-target":"b-sqs","delivery-limit":"3"}}`},
		{"PATCH /v1/queues/a-queue", `{"settings":{"dead-letter-target":"b-queue"}}`},
		{"PATCH /v1/queues/a-failed-sqs", `{"settings":{"dead-letter-target":"b-sqs","delivery-limit":"3"}}`},
		{"PUT /v1/groups/a-group", fmt.Sprintf(`{"topic":%q}`, topic)},
		{"POST /v1/queues/_/peek?name=b-queue", ""},
		{"GET /v1/queues?tenant=other", ""},
		{"GET /v1/queues?tenant=missing", ""},
	} {
		if answer := n.as("team", r[0], r[1]); !strings.HasPrefix(answer, "403") {
			t.Errorf("%s %s: %.300s", r[0], r[1], answer)
		}
	}
}
