package sql

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/cluster/rpc"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/plan"
)

var (
	serviceClientQueries = rpc.JSONService[clientRequest, []*Query]("sql.client-queries")
	// serviceAlarm answers with the reason why the node takes no writes, or "".
	serviceAlarm = rpc.Service[rpc.None, string]{Name: "sql.alarm", Request: rpc.Empty, Answer: rpc.Text}
	// serviceMemory answers with each job's bytes of sql.memory at the node.
	serviceMemory = rpc.JSONService[[]job.ID, []int64]("sql.memory")
)

// clientQueryPrefix begins the id of a client's query. The number of the client's node follows.
const clientQueryPrefix = "TRANSIENT_"

// clientRequest selects among the queries and PRINT statements that the clients of a node wait for.
type clientRequest struct {
	Tenant string
	// The text of a query may contain values, so only an administrator sees those of other users. The
	// asking node has checked who that is.
	User  string
	Admin bool
	// ID is "" for all queries, without the PRINT statements.
	ID                    string
	WithStatus, Terminate bool
}

func (c *caller) newClientRequest(id string) clientRequest {
	return clientRequest{Tenant: c.tenant, User: c.who.Name, Admin: c.authorizeAdmin() == nil, ID: id}
}

// perform describes the selected queries of this node, and terminates them if the request says so.
func (e *Engine) perform(request clientRequest) (found []*Query) {
	for _, r := range e.clients.list() {
		switch {
		case r.tenant != request.Tenant || r.ctx.Err() != nil:
		case !request.Admin && (request.User == "" || request.User != r.who.Name):
		case request.ID == "" && r.info.Plan != nil, strings.EqualFold(r.info.ID, request.ID):
			found = append(found, r.describe(request.WithStatus))
			if request.Terminate {
				r.cancel(errTerminated)
			}
		}
	}
	return found
}

// servePeers answers the engines of the other nodes.
func (e *Engine) servePeers(peers rpc.Carrier) {
	serviceClientQueries.Handle(peers, e.serveClientQueries)
	serviceAlarm.Handle(peers, e.serveAlarm)
	serviceMemory.Handle(peers, e.serveMemory)
}

func (e *Engine) serveClientQueries(request clientRequest) (_ []*Query, served bool) {
	all, size := []*Query{}, 0
	for _, q := range e.perform(request) {
		if q.Plan != nil {
			q.Plan = &plan.Plan{Mode: q.Plan.Mode}
		}
		described, _ := json.Marshal(q) // plain structs always encode
		size += len(described)
		if size > maxPeerAnswerBytes && len(all) > 0 {
			break
		}
		all = append(all, q)
	}
	return all, true
}

func (e *Engine) serveAlarm(rpc.None) (_ string, served bool) {
	if alarm := e.broker.Jobs.Alarm(); alarm != nil {
		return fmt.Sprintf("node %d takes no writes: %v", e.broker.NodeID(), alarm), true
	}
	return "", true
}

func (e *Engine) serveMemory(ids []job.ID) (_ []int64, served bool) {
	bytes := make([]int64, len(ids))
	for i, id := range ids {
		bytes[i] = e.opts.Tasks.MemoryBytes(id)
	}
	return bytes, true
}

// peersAlarms describes the other nodes that take no writes or do not answer. It returns "" if there are none.
func (e *Engine) peersAlarms(ctx context.Context) string {
	alarms, missing := askPeers(ctx, e, serviceAlarm, rpc.None{})
	alarms = slices.DeleteFunc(alarms, func(alarm string) bool { return alarm == "" })
	if len(missing) > 0 {
		alarms = append(alarms, "no answer from "+missing.String())
	}
	return strings.Join(alarms, "; ")
}

// addPeersMemory adds to the statuses of persistent queries the memory that their tasks use at other nodes.
func (e *Engine) addPeersMemory(ctx context.Context, stored []*storedQuery, described []*Query) {
	var ids []job.ID
	var statuses []*Status
	for i, q := range described {
		if s := q.Status; s != nil && s.Nodes[e.broker.NodeID()] < s.Tasks {
			ids, statuses = append(ids, stored[i].ID), append(statuses, s)
		}
	}
	if len(ids) == 0 {
		return
	}
	answers, missing := askPeers(ctx, e, serviceMemory, ids)
	for i, s := range statuses {
		for _, bytes := range answers {
			if len(bytes) == len(ids) {
				s.MemoryBytes += bytes[i]
			}
		}
		if len(missing) > 0 {
			s.missing = missing
		}
	}
}

// askPeers asks all other nodes, and waits for at most peerTimeout.
func askPeers[Q, A any](ctx context.Context, e *Engine, service rpc.Service[Q, A], request Q) ([]A, rpc.Missing) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer e.opts.Clock.AfterFunc(peerTimeout, cancel).Stop()
	return service.AskAll(ctx, e.opts.Peers, request)
}

// clientQueries describes the queries that the principal may see, of all nodes that answer, and warns of the others.
func (x *execution) clientQueries(ctx context.Context, withStatus bool) []*Query {
	e, request := x.engine, x.newClientRequest("")
	request.WithStatus = withStatus
	all := e.perform(request)
	answers, missing := askPeers(ctx, e, serviceClientQueries, request)
	if len(missing) > 0 {
		x.warn("%d of the other nodes did not answer, so their clients' queries are missing: %s. Try again.", len(missing), missing)
	}
	return append(all, slices.Concat(answers...)...)
}

// clientQuery describes a client's query or PRINT at any node, and may terminate it. It returns nil if the
// principal may see none with the id.
func (c *caller) clientQuery(ctx context.Context, id string, terminate bool) (*Query, error) {
	var node record.NodeID
	if _, err := fmt.Sscanf(strings.ToUpper(id), clientQueryPrefix+"%d_", &node); err != nil {
		return nil, nil //nolint:nilerr // the id is not that of a client's query
	}
	e, request := c.engine, c.newClientRequest(id)
	request.WithStatus, request.Terminate = true, terminate
	found := e.perform(request)
	if node != e.broker.NodeID() && slices.ContainsFunc(e.broker.Nodes(), func(n broker.Node) bool { return n.ID == node }) {
		var err error
		if found, err = serviceClientQueries.Ask(ctx, e.opts.Peers, node, request); err != nil {
			return nil, errorf(Unavailable, nil, "the query %.100q belongs to a client of node %d, which does not answer: try again", id, node)
		}
	}
	if len(found) == 0 {
		return nil, nil
	}
	return found[0], nil
}

// CloseQuery ends a query or a PRINT that a client of any node waits for. The principal must be the one
// that started it, or an administrator.
func (s *Session) CloseQuery(ctx context.Context, id string) error {
	if err := s.enter(); err != nil {
		return asError(err, "")
	}
	q, err := s.clientQuery(ctx, id, true)
	if q == nil && err == nil {
		return errorf(NotFound, nil, "no query %.100q runs for %s", id, s.who)
	}
	return err
}
