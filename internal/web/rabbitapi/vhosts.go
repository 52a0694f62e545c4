package rabbitapi

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/accesscontrol"
	"github.com/polylog-mq/polylog/internal/ops/definitions"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
)

// vhostState is a vhost with its current state.
type vhostState struct {
	definitions.Vhost
	*queueTotals
	*queueRates
	Stats map[string]any    `json:"message_stats,omitempty"`
	State map[string]string `json:"cluster_state,omitempty"`
}

func (a *api) showVhosts(q *request, names []string) []vhostState {
	known, counts := definitions.Vhosts(q.broker), a.rates.countsByVhost()
	silent := ops.FindSilent(q.r.Context(), q.broker)
	list := []vhostState{}
	for _, name := range names {
		info, ok := known[name]
		if !ok {
			continue // the vhost was just deleted
		}
		v := vhostState{Vhost: info, queueTotals: &queueTotals{}}
		for queue := range q.broker.ListQueues(name) {
			if silent.Hides(queue.Partition()) {
				v.Down++
			} else {
				v.add(queue.Stats())
			}
		}
		now := vhostNumbers(*v.queueTotals, counts[name])
		past := a.rates.of(vhostSeries(name), now)
		changes := past.totals(ageOf(q.r, lengths))
		v.queueRates, v.Stats = &changes, past.stats(firstMessage, messageNames, now, ageOf(q.r, messageRates))
		v.Tracing = a.traced(name)
		v.State = map[string]string{rabbit.NodeName(q.broker): "running"}
		list = append(list, v)
	}
	return list
}

func (a *api) vhosts(q *request) {
	names, _ := q.tenants()
	l := listing[string, vhostState]{
		all: names, name: func(name string) string { return name },
		column: func(path string, all []string) (values []any, ok bool) {
			return column(all, func(name string) (any, bool) { return name, path == "name" })
		},
		make: func(some []string) []vhostState { return a.showVhosts(q, some) },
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
		Description string            `json:"description"`
		Tags        any               `json:"tags"`
		QueueType   string            `json:"default_queue_type"`
		Tracing     *definitions.Flag `json:"tracing"`
	}
	if !q.read(&body) {
		return
	}
	info := metadata.TenantInfo{
		Description: body.Description,
		Tags:        strings.Join(definitions.TagList(body.Tags), ","),
		QueueType:   body.QueueType,
	}
	name := q.r.PathValue("vhost")
	q.define(func(ctx context.Context, d *ops.Definer) (bool, error) {
		created, err := d.PutVhost(ctx, name, info, q.user)
		if s := a.node.AMQP(); err == nil && s != nil && body.Tracing != nil {
			s.Trace(name, bool(*body.Tracing))
		}
		return created, err
	})
}

// traced reports whether message tracing is enabled for a vhost on this node.
func (a *api) traced(vhost string) bool {
	s := a.node.AMQP()
	return s != nil && s.Traced(vhost)
}

func (a *api) deleteVhost(q *request) {
	name := q.r.PathValue("vhost")
	if !q.broker.Metadata.Tenant(name) {
		q.notFound()
		return
	}
	err := accesscontrol.For(q.ops).DeleteVhost(q.r.Context(), name)
	switch {
	case errors.Is(err, broker.ErrProtected):
		fail(q.w, http.StatusPreconditionFailed,
			"precondition_failed", "Refusing to delete virtual host '"+name+"' because it is protected from deletion")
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
		q.changed(false, accesscontrol.For(q.ops).ProtectVhost(q.r.Context(), q.r.PathValue("vhost"), protected))
	}
}
