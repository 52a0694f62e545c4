package sql

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/feed"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Captures is what captured tables and FLUSH name need of a node's connectors (ADR 93). Unlike Connectors, it checks no
// rights. The methods without a context do not block, and no error has a secret. connect.Service describes each.
type Captures interface {
	ConnectorNamed(tenant, name string) string
	DescribeTable(ctx context.Context, tenant, connector, table string) (*feed.Table, error)
	HomeOf(tenant, connector string) record.ShardID
	CheckFeed(tenant string, d *feed.Declaration) error
	FeedStatus(ctx context.Context, tenant string, d *feed.Declaration) feed.Status
	FlushSource(ctx context.Context, tenant, connector string) error
	FlushSinks(ctx context.Context, tenant, topic string) error
	HasChangeEvents(ctx context.Context, tenant, topic string) bool
}

// SourceTable implements plan.CaptureCatalog. An import may come before its connector, or without its database.
func (c *catalog) SourceTable(from *syntax.FromConnector, declared bool) (string, *feed.Table, error) {
	captures := c.engine.opts.Captures
	switch {
	case c.authorizeAdmin() != nil:
		return "", nil, errorf(Denied, from, "%w: only an administrator can capture a table, because its rows bypass the connector's transforms", access.ErrDenied)
	case captures == nil:
		return "", nil, errorf(Invalid, from, "this node has no connectors")
	}
	name := captures.ConnectorNamed(c.tenant, from.Connector.Text)
	switch isImported := c.imported.owner != nil && declared; {
	case isImported && name == "":
		return from.Connector.Text, nil, nil
	case isImported:
		return name, nil, nil
	case name == "":
		return "", nil, errorf(NotFound, from.Connector, "there is no connector %s; SHOW CONNECTORS lists them",
			syntax.FormatName(from.Connector.Text))
	}
	table, err := c.describeTable(name, from.Table)
	if err != nil {
		return "", nil, errorf(kindOf(err), from, "%w", err)
	}
	return name, table, nil
}

// declareFeed returns task.Query.Feed for the statement's query.
func (c *change) declareFeed() *feed.Declaration {
	capture := c.planned.Plan.Stages[0].Capture
	if capture == nil {
		return nil
	}
	home := c.engine.opts.Captures.HomeOf(c.tenant, capture.Connector)
	if c.planned.Replaces != "" {
		home = c.known.query(c.planned.Replaces).Tasks[0].Home
	}
	return &feed.Declaration{Connector: capture.Connector, Table: capture.Table, Home: home}
}

// checkCapture returns why a query that fills a captured table cannot keep its results right, or nil. It does not block.
func (e *Engine) checkCapture(q *storedQuery) error {
	if q.spec.Feed == nil || e.opts.Captures == nil {
		return nil
	}
	if err := e.opts.Captures.CheckFeed(q.Tenant, q.spec.Feed); err != nil {
		return fmt.Errorf("its table does not follow %s, because %w", q.spec.Feed.Table, err)
	}
	return nil
}

// awaitedSource explains the wait of a query's joins for captured tables. obstacle is why the wait does not end by itself,
// or "". hold is set if a source has yet to complete a flush. The texts name only the queries that sees accepts.
func (e *Engine) awaitedSource(
	ctx context.Context, d *definitions, p *plan.Plan, sources []record.TopicID, sees func(*storedQuery) bool,
) (obstacle string, hold *Hold) {
	if p == nil || e.opts.Captures == nil {
		return "", nil
	}
	for _, j := range e.opts.Tasks.AwaitedCaptures(p, sources) {
		q := d.query(j.Name)
		if q == nil || q.spec.Feed == nil { // it was just dropped
			continue
		}
		status := e.opts.Captures.FeedStatus(ctx, q.Tenant, q.spec.Feed)
		status.Obstacle = cmp.Or(e.stoppedBecause(q), status.Obstacle)
		because := func(cause string) string {
			if !sees(q) {
				return "a join waits for a captured table of another user"
			}
			return fmt.Sprintf("a join waits for the captured table %s, because %s", syntax.FormatName(q.spec.Plan.Sink.Relation), cause)
		}
		if status.Obstacle != "" {
			return because(status.Obstacle), nil
		}
		if status.Flushed < status.Asked {
			hold = &Hold{
				Watermark: int64(status.Flushed),
				Reason:    because(fmt.Sprintf("the connector %q is behind, or takes a snapshot", q.spec.Feed.Connector)),
			}
		}
	}
	return "", hold
}

// sourceObstacle returns the obstacle of awaitedSource for a query, or else for a query whose results reach it.
func (c *caller) sourceObstacle(ctx context.Context, p *plan.Plan) string {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer c.engine.opts.Clock.AfterFunc(statusTimeout, cancel).Stop()
	d := c.engine.definitions(c.tenant)
	obstacle, _ := c.engine.awaitedSource(ctx, d, p, c.sourceTopics(p), c.seesQuery)
	for _, q := range d.queriesAbove(p) {
		if obstacle == "" {
			obstacle, _ = c.engine.awaitedSource(ctx, d, q.spec.Plan, q.spec.Sources, c.seesQuery)
		}
	}
	return obstacle
}

// capturedDeclaration is declaration for a captured table. With its columns, an import needs no database.
func capturedDeclaration(r *plan.Relation) string {
	return strings.TrimSuffix(declaration(r), ";") + " " + r.Captured.Clause() + ";"
}
