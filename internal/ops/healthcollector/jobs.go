package healthcollector

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// jobObject returns a query or connector as an object, and the suffix with which messages name its vhost.
func jobObject(kind health.Kind, tenant, name string) (_ health.Object, in string) {
	if tenant != "" {
		in = " in " + route.TenantName(tenant)
	}
	return health.Object{Kind: kind, Vhost: route.TenantName(tenant), Name: name}, in
}

func observeQueries(_ context.Context, c *round) (string, error) {
	all, running := c.queries(), 0
	for _, q := range all {
		c.query(q)
		if q.State == sql.Running {
			running++
		}
	}
	return fmt.Sprintf("%d running, %d paused", running, len(all)-running), nil
}

func (c *round) query(q sql.TenantQuery) {
	o, in := jobObject(health.Query, q.Tenant, q.ID)
	name := q.ID + in
	switch {
	case q.IncompleteTable: // see queryReaders
	case q.Warning != "" && q.Lost:
		c.addLoss(health.ResultsWrong, o, q.LateRows, "%s: %s", name, q.Warning).Ongoing = true
	case q.Warning != "":
		c.add(health.ResultsAtRisk, o, "%s: %s", name, q.Warning)
	}
	if q.LateRows > 0 && (!q.Lost || q.IncompleteTable) {
		c.add(health.RowsLate, o, "late rows of %s: %d", name, q.LateRows).Amount = q.LateRows
	}
	if q.Hold != nil && q.State == sql.Running {
		held := condition(health.QueryHeldBack, o, "%s has been held back for %s: %s", name, health.Lasting, q.Hold.Reason)
		c.Stalls = append(c.Stalls, health.Stall{Condition: held, Position: q.Hold.Watermark})
	}
	switch {
	case q.State == sql.Failed:
		c.add(health.QueryFailed, o, "%s has failed: %s", name, q.Failure)
	case q.State == sql.Paused:
	case q.Status == nil || q.Status.Unknown > 0:
		c.add(health.QueryUnreachable, o, "%s has tasks whose shards do not answer", name)
	case q.Status.Suspended != "":
		c.add(health.QuerySuspended, o, "%s: %s", name, q.Status.Suspended)
	case q.Status.Lag > 0:
		stuck := health.Stall{
			Condition: condition(health.QueryStuck, o, "%s has been stuck for %s with a lag of %d", name, health.Lasting, q.Status.Lag),
		}
		stuck.Cause = health.Hung
		for _, p := range q.Status.Partitions {
			stuck.Position += int64(p.Next)
		}
		c.Stalls = append(c.Stalls, stuck)
	}
}

// queryReaders adds the queries' undecodable records and incomplete tables, and the backlogs that their states do not
// explain already. It reports whether any query was selected.
func (c *round) queryReaders() (found bool) {
	for _, q := range c.queries() {
		if !c.selects(q.ID) {
			continue
		}
		o, in := jobObject(health.Query, q.Tenant, q.ID)
		if q.Undecodable > 0 {
			l := c.addLoss(health.ResultsWrong, o, q.Undecodable, "%s: results are missing, because %d of its records could not be decoded or had a bad timestamp",
				q.ID+in, q.Undecodable)
			l.Cause, l.Ongoing, l.Check = health.Undecodable, true, "flows"
		}
		if q.IncompleteTable {
			l := c.addLoss(health.ResultsWrong, o, 0, "%s: %s", q.ID+in, q.Warning)
			l.Cause, l.Ongoing, l.Check = health.IncompleteTable, true, "flows"
		}
		found = true
		if q.State == sql.Failed || q.Status == nil || q.Status.Unknown > 0 || q.Status.Suspended != "" {
			continue
		}
		slowest := map[*shard.Partition]int64{} // a self-join reads a partition twice
		var parts []*shard.Partition
		for _, p := range q.Status.Partitions {
			t := c.broker.Metadata.TopicOf(o.Vhost, p.Topic)
			if t == nil || p.Lag < 0 || int(p.Partition) >= len(t.Partitions) {
				continue
			}
			log := t.Partitions[p.Partition]
			if next, known := slowest[log]; known {
				slowest[log] = min(next, int64(p.Next))
			} else {
				slowest[log], parts = int64(p.Next), append(parts, log)
			}
		}
		for _, log := range parts {
			c.jobReader(o, connect.SinkPosition{Partition: log, Next: slowest[log]}, q.State == sql.Paused)
		}
	}
	return found
}

// sinkReaders adds the sinks that have not failed, and reports whether any connector was selected.
func (c *round) sinkReaders(ctx context.Context) (found bool, _ error) {
	service := c.node.Connectors()
	for _, x := range service.All() {
		if !c.selects(x.Name()) || x.State() == rest.Deleted {
			continue
		}
		found = true
		if x.State() == rest.Failed {
			continue
		}
		positions, err := service.SinkPositions(ctx, x)
		if errors.Is(err, connect.ErrUnknown) { // it was just deleted
			continue
		}
		parts := make([]*shard.Partition, len(positions))
		for i, p := range positions {
			parts[i] = p.Partition
		}
		if err := cmp.Or(err, c.broker.RenewBounds(ctx, parts, shard.Recent)); err != nil {
			return found, err
		}
		o, in := jobObject(health.Connector, x.Tenant(), x.Name())
		if i := slices.IndexFunc(positions, func(p connect.SinkPosition) bool { return p.StaleCopy != "" }); i >= 0 {
			c.add(health.CopyStale, o, "%q%s: %s", x.Name(), in, positions[i].StaleCopy)
		}
		for _, p := range positions {
			c.jobReader(o, p, x.State() != rest.Running)
		}
	}
	return found, nil
}

// jobReader adds a job's position in a partition whose bounds are current. A query is a sink without batching.
func (c *round) jobReader(o health.Object, p connect.SinkPosition, paused bool) {
	log, next := p.Partition, p.Next
	t := log.Topic()
	if t == nil {
		return
	}
	bounds, _ := log.LastBounds()
	r := health.Reader{
		Object:    o,
		Topic:     t.Name,
		Partition: log.Number(),
		Use:       health.Use{Paused: paused},
		Passed:    max(next, int64(bounds.Start)),
		Progress:  next,
	}
	if !paused {
		r.Consumers = 1
	}
	r.Waiting = max(int64(bounds.High)-r.Passed, 0)
	if r.Waiting > 0 {
		age, err := c.node.Meter().Age(c.broker.QueueOf(log), record.Offset(r.Passed))
		setAge(&r, age, err)
		c.findTransaction(&r, log, r.Passed)
		allowBatching(&r, p)
	}
	c.Readers = append(c.Readers, r)
}

// otherProblems returns the problems after the first, which is the finding's message.
func otherProblems(all []string) (facts []health.Fact) {
	for _, text := range all[1:] {
		facts = append(facts, health.Fact{Name: "also", Value: text})
	}
	return facts
}

// observeConnectors adds every connector that has a problem, also a paused or deleted one.
func observeConnectors(ctx context.Context, c *round) (string, error) {
	service := c.node.Connectors()
	connectors, states := service.All(), map[string]int{}
	for i, st := range service.Statuses(ctx, connectors) {
		state := strings.ToLower(st.Connector.State)
		if st.Connector.State == rest.Running && !st.Healthy && len(st.Problems) == 0 {
			states["starting"]++
		} else {
			states[state]++
		}
		st.Problems = slices.DeleteFunc(st.Problems, connect.IsStaleCopy)
		if len(st.Problems) == 0 { // sinkReaders adds those
			continue
		}
		o, in := jobObject(health.Connector, connectors[i].Tenant(), st.Name)
		text := fmt.Sprintf("%q%s (%s): %s", st.Name, in, state, st.Problems[0])
		retries := slices.ContainsFunc(st.Tasks, func(t rest.TaskStatus) bool { return t.Trace != "" })
		switch others := otherProblems(st.Problems); {
		case st.Lost > 0:
			l := c.addLoss(health.MessagesLost, o, st.Lost, "%s", text)
			l.Cause, l.Ongoing, l.Evidence = health.Retention, true, others
		case st.Connector.State == rest.Failed || retries:
			c.add(health.ConnectorFailed, o, "%s", text).Evidence = others
		default:
			c.add(health.ConnectorAtRisk, o, "%s", text).Evidence = others
		}
	}
	return fmt.Sprintf("%d running, %d starting, %d paused or stopped",
		states["running"], states["starting"], states["paused"]+states["stopped"]), nil
}
