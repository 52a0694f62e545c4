package rabbitapi

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/cluster/rpc"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/record"
)

// Some requests need state that only one node has: its memory, or the shovels and federation
// links, which run on the metadata leader. The receiving node checks the login and the tags,
// and forwards such requests.

// service carries this API's requests from one node to another.
var service = rpc.JSONService[forwarded, *recorded]("management")

// forwarded is a request that another node has authorized.
type forwarded struct {
	Pattern, URL, User string
	Values             map[string]string // the path parameters
	Admin, Sees        bool
}

// recorded is the response to a forwarded request. It implements http.ResponseWriter.
type recorded struct {
	Status int
	Body   []byte
}

func (*recorded) Header() http.Header      { return http.Header{} }
func (r *recorded) WriteHeader(status int) { r.Status = status }

func (r *recorded) Write(b []byte) (int, error) {
	r.Body = append(r.Body, b...)
	return len(b), nil
}

// answeredBy returns the node that has to answer a request.
func answeredBy(apiRoute *apiRoute, q *request) record.NodeID {
	switch p := apiRoute.pattern; {
	case strings.Contains(p, "/api/shovels"), strings.Contains(p, "/api/federation-links"):
		return q.broker.Metadata.Controller()
	case strings.Contains(p, "/api/nodes/"), strings.Contains(p, "/api/auth/attempts/"), strings.Contains(p, "/api/healthchecks/node/"):
		for _, n := range q.broker.Nodes() {
			if rabbit.NameOfNode(n.ID) == q.r.PathValue("name") {
				return n.ID
			}
		}
	}
	return q.broker.NodeID()
}

// handle handles an authorized request locally, or forwards it to the responsible node.
func (a *api) handle(apiRoute *apiRoute, q *request) {
	node := answeredBy(apiRoute, q)
	if node == q.broker.NodeID() {
		apiRoute.handle(a, q)
		return
	}
	values := map[string]string{}
	for _, name := range []string{"vhost", "name", "id", "node"} {
		values[name] = q.r.PathValue(name)
	}
	switch answer := a.forward(q, node, apiRoute.pattern, values); {
	case answer == nil:
		fail(q.w, http.StatusServiceUnavailable, "service_unavailable", "the node that knows this does not answer")
	case len(answer.Body) == 0:
		q.w.WriteHeader(answer.Status)
	default:
		write(q.w, answer.Status, json.RawMessage(answer.Body))
	}
}

// forward sends a request to another node and returns that node's response, or nil if the node
// did not respond.
func (a *api) forward(q *request, node record.NodeID, pattern string, values map[string]string) *recorded {
	answer, err := service.Ask(q.r.Context(), a.node.Calls(), node, forwarded{pattern, q.r.URL.RequestURI(), q.user, values, q.admin, q.sees})
	if err != nil {
		return nil
	}
	return answer
}

// serveForwarded handles a request that another node has forwarded.
func (a *api) serveForwarded(f forwarded) (_ *recorded, served bool) {
	if a.node.AMQP() == nil {
		return nil, false
	}
	method, _, _ := strings.Cut(f.Pattern, " ")
	r, err := http.NewRequestWithContext(context.Background(), method, f.URL, http.NoBody)
	i := slices.IndexFunc(routes, func(x apiRoute) bool { return x.pattern == f.Pattern })
	if err != nil || i < 0 {
		return nil, false
	}
	for name, value := range f.Values {
		r.SetPathValue(name, value)
	}
	answer := &recorded{}
	routes[i].handle(a, &request{w: answer, r: r, broker: a.node.Broker(), user: f.User, admin: f.Admin, sees: f.Sees})
	return answer, true
}

// nodes describes all nodes. A node that does not respond is reported as not running.
func (a *api) nodes(q *request) {
	var all []any
	for _, n := range q.broker.Nodes() {
		name := rabbit.NameOfNode(n.ID)
		var row any = map[string]any{"name": name, "type": "disc", "running": false}
		if n.ID == q.broker.NodeID() {
			row = a.describeNode(q)
		} else if answer := a.forward(q, n.ID, "GET /api/nodes/{name}", map[string]string{"name": name}); answer != nil {
			row = json.RawMessage(answer.Body)
		}
		all = append(all, row)
	}
	rows(q, all)
}

// checkCritical fails if stopping this node would cost any shard its majority.
func (a *api) checkCritical(q *request) {
	if len(q.broker.Nodes()) == 1 {
		q.healthy(map[string]any{"reason": "single node cluster"})
	} else if why := a.node.Members().SafeToStop(q.broker.NodeID()); why != "" {
		q.unhealthy(why, nil)
	} else {
		q.healthy(nil)
	}
}
