package sql

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/task"
	"github.com/polylog-mq/polylog/internal/sql/types"
	"github.com/polylog-mq/polylog/internal/state/relation"
)

// definitions are one tenant's streams, tables, types and persistent queries at one moment, decoded.
// They are immutable.
type definitions struct {
	from     *metadata.JobsAndRelations
	revision uint64
	// hasLog says that the topic of the processing log exists.
	hasLog bool
	// relations has the streams and tables by name, and then the types by name.
	relations []*storedRelation
	byKey     map[relation.Key]*storedRelation
	// queries is in the order of creation.
	queries []*storedQuery
	// written has the topics that a query writes, or is known to have written.
	written map[record.TopicID]bool
}

// storedRelation is a stream, a table or a type.
type storedRelation struct {
	*relation.Relation
	// Exactly one of these is set.
	declared *plan.Relation
	named    *types.Type
	err      error
}

// definitions returns a tenant's definitions as this node has them now. It decodes only what has
// changed since the last call.
func (e *Engine) definitions(tenant string) *definitions {
	cache := &e.decoded
	cache.mu.Lock()
	defer cache.mu.Unlock()
	now, old := e.broker.Metadata.Jobs(), cache.byTenant[tenant]
	if old == nil {
		old = &definitions{}
	}
	hasLog := e.broker.Metadata.TopicOf(tenant, task.ProcessingLogTopic) != nil
	if old.from == now && old.hasLog == hasLog {
		return old
	}
	d := &definitions{from: now, hasLog: hasLog, revision: now.Relations.Revision(tenant), byKey: map[relation.Key]*storedRelation{}}
	for _, r := range now.Relations.All(tenant) {
		stored := old.byKey[r.Key()]
		if stored == nil || stored.Relation != r {
			stored = decodeRelation(r)
		}
		d.relations, d.byKey[r.Key()] = append(d.relations, stored), stored
	}
	if hasLog && d.relation(processingLogName) == nil {
		at := sort.Search(len(d.relations), func(i int) bool {
			return d.relations[i].Kind == relation.Type || d.relations[i].Name > processingLogName
		})
		d.relations, d.byKey[processingLog().Key()] = slices.Insert(d.relations, at, processingLog()), processingLog()
	}
	known := map[*job.Job]*storedQuery{}
	for _, q := range old.queries {
		known[q.Job] = q
	}
	for _, j := range now.Jobs.All() {
		if j.Tenant == tenant && j.Kind == task.KindName {
			q := known[j]
			if q == nil {
				q = decodeQuery(j)
			}
			d.queries = append(d.queries, q)
		}
	}
	d.written = e.writtenTopics(tenant, d, old.written)
	if cache.byTenant == nil {
		cache.byTenant = map[string]*definitions{}
	}
	maps.DeleteFunc(cache.byTenant, func(name string, _ *definitions) bool { return now.Relations.Revision(name) == 0 })
	cache.byTenant[tenant] = d
	return d
}

func decodeRelation(r *relation.Relation) *storedRelation {
	stored := &storedRelation{Relation: r}
	if r.Kind != relation.Type {
		stored.declared, stored.err = plan.DecodeRelation(r.Definition)
	} else if err := json.Unmarshal(r.Definition, &stored.named); err != nil {
		stored.named, stored.err = nil, fmt.Errorf("reading the type %s: %w", r.Name, err)
	}
	return stored
}

// relation returns a stream or table, or nil.
func (d *definitions) relation(name string) *storedRelation { return d.byKey[relation.Key{Name: name}] }

// query returns the persistent query with an id, or nil. An id without quotes has lost its case.
func (d *definitions) query(id string) *storedQuery {
	i := slices.IndexFunc(d.queries, func(q *storedQuery) bool { return q.Name == id })
	if i < 0 {
		i = slices.IndexFunc(d.queries, func(q *storedQuery) bool { return strings.EqualFold(q.Name, id) })
	}
	if i < 0 {
		return nil
	}
	return d.queries[i]
}

// usesTopic reports whether a stream, a table or a query names a topic.
func (d *definitions) usesTopic(name string) bool {
	return slices.ContainsFunc(d.relations, func(r *storedRelation) bool { return r.declared != nil && r.declared.Topic == name }) ||
		slices.ContainsFunc(d.queries, func(q *storedQuery) bool { return q.spec.Plan != nil && slices.Contains(q.spec.Plan.Targets(), name) })
}
