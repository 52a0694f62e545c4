package mqtt

import (
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/declare"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// rights implements mqttstore.Rights. It only decides what is stored: a will is authorized again, like any message,
// when it is published.
type rights struct {
	broker   *broker.Broker
	exchange string
}

// AuthorizeWill implements mqttstore.Rights.
func (r rights) AuthorizeWill(due *mqttstore.DueWill) error {
	w, err := decodeWill(due)
	if err != nil {
		return nil //nolint:nilerr // publishing the will reports the error
	}
	who, exchange, key := due.Who, string(w.exchange), w.topics.key(due.Topic)
	who.ClientID = access.NewClientID(w.topics.key(due.ClientID)) // the connection's own is not safe for concurrent use
	needed := access.PublishTo(due.Tenant, exchange, &key)
	if err := r.broker.Authorize(who, needed.Action, needed.Resource); err != nil {
		return refusal.Denied(who.Name, needed.Resource, err)
	}
	return declare.AuthorizeKey(r.broker, &who, access.Produce, due.Tenant, exchange, key)
}

// MayUse implements mqttstore.Rights.
func (r rights) MayUse(vhost string, who access.Principal) bool {
	exchange := access.Resource{Tenant: vhost, Type: access.Exchange, Name: r.exchange}
	return r.broker.Authorize(who, access.Produce, exchange) == nil || r.broker.Authorize(who, access.Consume, exchange) == nil
}
