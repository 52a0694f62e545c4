package rabbitapi

import (
	"errors"
	"net/http"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/protocol/amqp"
	"github.com/polylog-mq/polylog/internal/state/parameter"
)

// vhostInfo is a vhost, in answers and in definitions.
type vhostInfo struct {
	Name        string         `json:"name"`
	Description string         `json:"description"`
	Tags        []string       `json:"tags"`
	QueueType   string         `json:"default_queue_type,omitempty"`
	Metadata    map[string]any `json:"metadata"`
	Protected   bool           `json:"protected_from_deletion,omitempty"`
	Tracing     bool           `json:"tracing"`
	*queueTotals
	*queueRates
	Stats map[string]any    `json:"message_stats,omitempty"`
	State map[string]string `json:"cluster_state,omitempty"`
}

// describeVhosts returns all vhosts by name.
func describeVhosts(b *broker.Broker) map[string]vhostInfo {
	all := make(chan map[string]vhostInfo, 1)
	b.Metadata.DescribeTenants(func(names []string, infos []metadata.TenantInfo) {
		m := map[string]vhostInfo{}
		for i, name := range names {
			v := vhostInfo{Name: name, Description: infos[i].Description, QueueType: infos[i].QueueType, Tags: []string{}}
			if infos[i].Tags != "" {
				v.Tags = strings.Split(infos[i].Tags, ",")
			}
			v.Metadata = map[string]any{"description": v.Description, "tags": v.Tags}
			if v.Protected = b.Metadata.TenantProtected(name); v.Protected {
				v.Metadata[parameter.Protected] = true
			}
			m[name] = v
		}
		all <- m
	})
	return <-all
}

// info returns a definition's vhost metadata. Depending on the RabbitMQ version, the fields are
// at the top level or under "metadata".
func (v *vhostInfo) info() metadata.TenantInfo {
	info := metadata.TenantInfo{Description: v.Description, Tags: strings.Join(v.Tags, ","), QueueType: v.QueueType}
	if text, ok := v.Metadata["description"].(string); ok && info.Description == "" {
		info.Description = text
	}
	if info.Tags == "" {
		info.Tags = strings.Join(tagList(v.Metadata["tags"]), ",")
	}
	if text, ok := v.Metadata["default_queue_type"].(string); ok && info.QueueType == "" && text != "undefined" {
		info.QueueType = text
	}
	return info
}

func (a *api) showVhosts(q *request, names []string) []vhostInfo {
	known, counts := describeVhosts(q.broker), a.rates.countsByVhost()
	silent := ops.FindSilent(q.r.Context(), q.broker)
	list := []vhostInfo{}
	for _, name := range names {
		v, ok := known[name]
		if !ok {
			continue // the vhost was just deleted
		}
		v.queueTotals = &queueTotals{}
		for queue := range q.broker.ListQueues(name) {
			if !silent.Hides(queue.Partition()) {
				v.add(queue.Stats())
			}
		}
		now := vhostNumbers(*v.queueTotals, counts[name])
		past := a.rates.of(vhostSeries(name), now)
		changes := past.totals(ageOf(q.r, lengths))
		v.queueRates, v.Stats = &changes, past.stats(firstMessage, messageNames, now, ageOf(q.r, messageRates))
		v.Tracing = a.traced(name)
		v.State = map[string]string{amqp.NodeName(q.broker): "running"}
		list = append(list, v)
	}
	return list
}

func (a *api) vhosts(q *request) {
	names, _ := q.tenants()
	l := listing[string, vhostInfo]{
		all: names, name: func(name string) string { return name },
		column: func(path string, all []string) (values []any, ok bool) {
			return column(all, func(name string) (any, bool) { return name, path == "name" })
		},
		make: func(some []string) []vhostInfo { return a.showVhosts(q, some) },
	}
	l.answer(q)
}

func (a *api) vhost(q *request) {
	names, ok := q.tenants()
	if !ok {
		return
	}
	if list := a.showVhosts(q, names); len(list) == 1 {
		q.answer(list[0])
		return
	}
	q.notFound()
}

func (a *api) putVhost(q *request) {
	var body struct {
		Description string `json:"description"`
		Tags        any    `json:"tags"`
		QueueType   string `json:"default_queue_type"`
		Tracing     *flag  `json:"tracing"`
	}
	if !q.read(&body) {
		return
	}
	info := metadata.TenantInfo{Description: body.Description, Tags: strings.Join(tagList(body.Tags), ","), QueueType: body.QueueType}
	name := q.r.PathValue("vhost")
	created, err := createVhost(q.client(), q.broker, q.user, name, info)
	if err != nil {
		q.refused(err)
		return
	}
	if s := a.node.AMQP(); s != nil && body.Tracing != nil {
		s.Trace(name, bool(*body.Tracing))
	}
	q.done(created)
}

// traced reports whether message tracing is enabled for a vhost on this node.
func (a *api) traced(vhost string) bool {
	s := a.node.AMQP()
	return s != nil && s.Traced(vhost)
}

// createVhost creates a vhost and gives its creator full permissions in it, as RabbitMQ's API
// does.
func createVhost(client shard.Client, b *broker.Broker, user, name string, info metadata.TenantInfo) (created bool, err error) {
	err = broker.Await(func(done func(error)) {
		b.Metadata.CreateTenant(client, name, info, func(is bool, err error) {
			created = is
			done(err)
		})
	})
	if err != nil || !created || b.Metadata.User(user) == nil {
		return created, err
	}
	return true, broker.Await(func(done func(error)) { b.Metadata.SetPermission(client, user, name, ".*", ".*", ".*", done) })
}

func (a *api) deleteVhost(q *request) {
	name := q.r.PathValue("vhost")
	if !q.broker.Metadata.Tenant(name) {
		q.notFound()
		return
	}
	err := q.ops.DeleteVhost(q.r.Context(), name)
	switch {
	case errors.Is(err, broker.ErrProtected):
		fail(q.w, http.StatusPreconditionFailed, "precondition_failed", "Refusing to delete virtual host '"+name+"' because it is protected from deletion")
		return
	case err != nil:
		q.refused(err)
		return
	}
	q.w.WriteHeader(http.StatusNoContent)
}

func (a *api) protectVhost(q *request) { q.protect(true) }

func (a *api) exposeVhost(q *request) { q.protect(false) }

// protect sets the deletion protection of the path's vhost.
func (q *request) protect(protected bool) {
	if _, ok := q.tenants(); ok {
		q.changed(false, q.ops.ProtectVhost(q.r.Context(), q.r.PathValue("vhost"), protected))
	}
}

// tagList parses tags, given as a JSON list or as a comma-separated string.
func tagList(v any) (list []string) {
	switch v := v.(type) {
	case string:
		for t := range strings.SplitSeq(v, ",") {
			if t = strings.TrimSpace(t); t != "" {
				list = append(list, t)
			}
		}
	case []any:
		for _, t := range v {
			if s, ok := t.(string); ok && s != "" {
				list = append(list, s)
			}
		}
	}
	return list
}
