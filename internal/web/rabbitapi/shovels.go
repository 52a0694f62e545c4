package rabbitapi

import (
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/bridge/shovel"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
)

// shovelInfo is a shovel's status. URIs have no credentials.
type shovelInfo struct {
	Node      string `json:"node"`
	Timestamp string `json:"timestamp"` // of the last change of state
	Name      string `json:"name"`
	Vhost     string `json:"vhost"`
	Type      string `json:"type"`
	State     string `json:"state"`
	Reason    string `json:"reason,omitempty"`
	*shovelEnds
}

// shovelEnds is included only while a shovel is connected.
type shovelEnds struct {
	SourceURI           string  `json:"src_uri"`
	SourceProtocol      string  `json:"src_protocol"`
	DestinationProtocol string  `json:"dest_protocol"`
	DestinationURI      string  `json:"dest_uri"`
	SourceQueue         string  `json:"src_queue,omitempty"`
	SourceExchange      string  `json:"src_exchange,omitempty"`
	SourceKey           *string `json:"src_exchange_key,omitempty"`
	DestinationQueue    *string `json:"dest_queue,omitempty"`
	DestinationExchange *string `json:"dest_exchange,omitempty"`
	DestinationKey      *string `json:"dest_exchange_key,omitempty"`
	Blocked             string  `json:"blocked_status"`
	Forwarded           uint64  `json:"forwarded"` // as in RabbitMQ 4.2
}

func describeShovel(node string, s *shovel.Status) shovelInfo {
	x := shovelInfo{
		Node:      node,
		Timestamp: s.Since.Format(time.DateTime),
		Name:      s.Name,
		Vhost:     s.Vhost,
		Type:      "dynamic",
		State:     string(s.State),
		Reason:    s.Reason,
	}
	if s.State != link.Running && s.State != link.Blocked {
		return x
	}
	from, to := &s.Config.Source, &s.Config.Destination
	x.shovelEnds = &shovelEnds{
		SourceURI: s.Source, SourceProtocol: "amqp091", DestinationProtocol: "amqp091", DestinationURI: s.Destination,
		SourceQueue: from.Queue, SourceExchange: from.Exchange,
		DestinationQueue: to.Queue, DestinationExchange: to.Exchange, DestinationKey: to.Key, Blocked: string(s.State), Forwarded: s.Moved,
	}
	if from.Exchange != "" {
		x.SourceKey = &from.Key
	}
	return x
}

// shovelsOf returns the shovels that the user may see, filtered by the vhost and name in the
// path.
func (a *api) shovelsOf(q *request) []shovelInfo {
	list := []shovelInfo{}
	all := a.node.Shovels()
	if all == nil {
		return list
	}
	vhost, name := q.r.PathValue("vhost"), q.r.PathValue("name")
	for _, s := range all.Status() {
		if (vhost == "" || s.Vhost == vhost) && (name == "" || s.Name == name) && q.maySee(s.Vhost) {
			list = append(list, describeShovel(rabbit.NodeName(q.broker), &s))
		}
	}
	return list
}

func (a *api) shovels(q *request) {
	if _, ok := q.tenants(); ok {
		rows(q, a.shovelsOf(q))
	}
}

func (a *api) shovel(q *request) {
	if found := a.shovelsOf(q); len(found) > 0 {
		q.answer(found[0])
		return
	}
	q.notFound()
}

func (a *api) deleteShovel(q *request) {
	k := metadata.ParameterKey{Component: shovel.Component, Tenant: q.r.PathValue("vhost"), Name: q.r.PathValue("name")}
	if q.forbidden(q.authorizeExisting(k.Component, k.Tenant, k.Name)) {
		return
	}
	ctx := q.r.Context() // a forwarded request has no Operator, and was authorized by the node that received it
	q.changed(false, ops.NewDefiner(q.broker, shard.ClientOf(ctx)).DeleteParameter(ctx, k.Component, k.Tenant, k.Name))
}

func (a *api) restartShovel(q *request) {
	if q.forbidden(q.authorizeExisting(shovel.Component, q.r.PathValue("vhost"), q.r.PathValue("name"))) {
		return
	}
	all := a.node.Shovels()
	if all == nil || !all.Restart(q.r.PathValue("vhost"), q.r.PathValue("name")) {
		q.notFound()
		return
	}
	q.done(false)
}
