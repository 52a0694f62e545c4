package sql

import (
	"context"
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/task"
)

// QueriesIn returns the persistent queries of all tenants that use a shard, without a Status. It does not
// block, and checks no rights.
func (e *Engine) QueriesIn(id record.ShardID) (all []TenantQuery) {
	for _, tenant := range e.broker.Metadata.Jobs().Relations.Tenants() {
		for _, q := range e.definitions(tenant).queries {
			if q.spec.Uses(e.broker, id) {
				all = append(all, TenantQuery{q.Tenant, q.describe()})
			}
		}
	}
	return all
}

// recoveryWarning returns Query.Warning.
func (e *Engine) recoveryWarning(q *storedQuery) string {
	var ids []string
	for _, id := range q.spec.RecoveredShards(e.broker) {
		ids = append(ids, fmt.Sprint(id))
	}
	if len(ids) == 0 {
		return ""
	}
	shards := "shard " + ids[0] + " was"
	if len(ids) > 1 {
		shards = "shards " + strings.Join(ids, ", ") + " were"
	}
	return "results may be missing or repeated, because " + shards + " recovered: " + q.remedy()
}

// acceptResults ends the recoveryWarning and the lossWarning of a running query, and reports whether it had any.
func (e *Engine) acceptResults(ctx context.Context, q *storedQuery) (warned bool, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer e.opts.Clock.AfterFunc(statusTimeout, cancel).Stop()
	var losses task.Losses
	status, err := broker.AwaitValueContext(ctx, func(done func(*job.Status, error)) { e.opts.Jobs.Status(q.ID, done) })
	if err == nil {
		q.noteLosses(e.definitions(q.Tenant), status)
		losses, err = task.LossesOf(q.spec.Plan, status)
	}
	switch lost := q.losses.latestWarning() != "" || q.lateRows() > 0 || q.undecodable() > 0; {
	case !lost && e.recoveryWarning(q) == "":
		return false, nil
	case err != nil && (lost || q.spec.Accepted != task.Losses{}): // a recovery can lower the counters
		return true, errorf(Unavailable, nil, "some of its shards do not answer: try again")
	}
	command, err := q.spec.AcceptResults(e.broker, q.Job, losses)
	if err == nil {
		_, err = broker.AwaitValue(func(done func(*job.Job, error)) { e.broker.Metadata.ChangeJob(shard.ClientOf(ctx), command, done) })
	}
	return true, err
}
