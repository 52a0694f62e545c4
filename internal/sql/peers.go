package sql

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/plan"
)

// Peers carries requests to the engines of the other nodes. An answer is empty if the node does not give one.
type Peers interface {
	Handle(service string, handler func(request []byte) (answer []byte))
	Ask(ctx context.Context, node record.NodeID, service string, request []byte) []byte
	// AskAll returns the answers of the other nodes that are not empty.
	AskAll(ctx context.Context, service string, request []byte) [][]byte
}

// serviceClientQueries takes a clientRequest, and answers with a []*Query. Both are JSON.
const serviceClientQueries = "sql.client-queries"

// serviceAlarm answers with a text if the node takes no writes. It ignores the request.
const serviceAlarm = "sql.alarm"

// serviceMemory takes a []job.ID, and answers with each job's bytes of sql.memory at the node. Both are JSON.
const serviceMemory = "sql.memory"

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

// servePeer answers another node's clientRequest.
func (e *Engine) servePeer(text []byte) []byte {
	var request clientRequest
	if json.Unmarshal(text, &request) != nil {
		return nil
	}
	all, size := []json.RawMessage{}, 0
	for _, q := range e.perform(request) {
		if q.Plan != nil {
			q.Plan = &plan.Plan{Mode: q.Plan.Mode}
		}
		described, _ := json.Marshal(q) // plain structs always encode
		size += len(described)
		if size > maxPeerAnswerBytes && len(all) > 0 {
			break
		}
		all = append(all, described)
	}
	answer, _ := json.Marshal(all)
	return answer
}

// serveAlarm answers serviceAlarm.
func (e *Engine) serveAlarm([]byte) []byte {
	if alarm := e.broker.Jobs.Alarm(); alarm != nil {
		return fmt.Appendf(nil, "node %d takes no writes: %v", e.broker.NodeID(), alarm)
	}
	return nil
}

// serveMemory answers serviceMemory.
func (e *Engine) serveMemory(text []byte) []byte {
	var ids []job.ID
	if json.Unmarshal(text, &ids) != nil {
		return nil
	}
	bytes := make([]int64, len(ids))
	for i, id := range ids {
		bytes[i] = e.opts.Tasks.MemoryBytes(id)
	}
	answer, _ := json.Marshal(bytes) // numbers always encode
	return answer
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
	text, _ := json.Marshal(ids) // numbers always encode
	for _, answer := range e.askPeers(ctx, serviceMemory, text) {
		var bytes []int64
		if json.Unmarshal(answer, &bytes) == nil && len(bytes) == len(ids) {
			for i, n := range bytes {
				statuses[i].MemoryBytes += n
			}
		}
	}
}

// askPeers returns the answers that the other nodes give within peerTimeout.
func (e *Engine) askPeers(ctx context.Context, service string, request []byte) [][]byte {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer e.opts.Clock.AfterFunc(peerTimeout, cancel).Stop()
	return e.opts.Peers.AskAll(ctx, service, request)
}

// clientQueries describes the queries that the principal may see, of all nodes that answer, and warns of the others.
func (x *execution) clientQueries(ctx context.Context, withStatus bool) []*Query {
	e, request := x.engine, x.newClientRequest("")
	request.WithStatus = withStatus
	all := e.perform(request)
	text, _ := json.Marshal(request) // strings always encode
	silent := len(e.broker.Nodes()) - 1
	for _, answer := range e.askPeers(ctx, serviceClientQueries, text) {
		var theirs []*Query
		if err := json.Unmarshal(answer, &theirs); err != nil {
			e.opts.Logger.Warn("cannot read the SQL queries of another node's clients", "error", err)
			continue
		}
		all, silent = append(all, theirs...), silent-1
	}
	if silent > 0 {
		x.result.Warnings = append(x.result.Warnings,
			fmt.Sprintf("%d of the other nodes did not answer, so their clients' queries are missing: try again.", silent))
	}
	return all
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
		text, _ := json.Marshal(request) // strings always encode
		if json.Unmarshal(e.opts.Peers.Ask(ctx, node, serviceClientQueries, text), &found) != nil {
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
