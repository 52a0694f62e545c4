package sql

import (
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/state/job"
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
	return fmt.Sprintf("results may be missing or repeated, because %s recovered: create the query anew, or accept its results with RESUME %s while it runs",
		shards, syntax.FormatName(q.Name))
}

// acceptsResults reports whether a statement that names a query ends its recoveryWarning. The end of a pause
// does not, because its user may not have seen the warning.
func (e *Engine) acceptsResults(tree *syntax.Control, q *storedQuery) bool {
	return tree.Verb == "RESUME" && q.State == job.Running && len(q.spec.RecoveredShards(e.broker)) > 0
}

func (e *Engine) acceptResults(client shard.Client, q *storedQuery) error {
	command, err := q.spec.AcceptRecoveries(e.broker, q.Job)
	if err == nil {
		_, err = broker.AwaitValue(func(done func(*job.Job, error)) { e.broker.Metadata.ChangeJob(client, command, done) })
	}
	return err
}
