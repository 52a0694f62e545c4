package rabbitapi

import (
	"runtime"
	"strconv"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/amqp"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
)

// open describes the cluster's open AMQP connections. It notes the nodes that have not answered in the request, and
// in a header of the response.
func (a *api) open(q *request) []rabbit.ConnectionInfo {
	s := a.node.AMQP()
	if s == nil {
		return nil
	}
	ctx, cancel := a.node.Broker().WithTimeout(q.r.Context(), askTime)
	defer cancel()
	all, missing := s.ClusterConnections(ctx)
	q.missing = missing
	apitypes.SetMissingNodes(q.w.Header().Set, missing.Nodes())
	return all
}

// queueTotalsOf combines queue totals with their rates.
func queueTotalsOf(t queueTotals, r queueRates) any {
	return struct {
		queueTotals
		queueRates
	}{t, r}
}

func (a *api) overview(q *request) {
	var totals queueTotals
	objects := map[string]int{"connections": 0, "channels": 0, "consumers": 0, "exchanges": 0, "queues": 0}
	tenants, _ := q.tenants()
	silent := ops.FindSilent(q.r.Context(), q.broker)
	for _, vhost := range tenants {
		for range q.broker.Metadata.Exchanges(vhost) {
			objects["exchanges"]++
		}
		for queue := range q.broker.ListQueues(vhost) {
			objects["queues"]++
			if silent.Hides(queue.Partition()) {
				totals.Down++
				continue
			}
			s := queue.Stats()
			totals.add(s)
			objects["consumers"] += int(s.Consumers)
		}
	}
	for _, c := range a.open(q) {
		objects["connections"]++
		objects["channels"] += len(c.Channels)
	}
	now := a.rates.serverNumbers(q.broker, totals, a.rates.counts())
	past := a.rates.of("", now)
	q.answer(map[string]any{
		"management_version":            amqp.DefaultVersion,
		"rabbitmq_version":              amqp.DefaultVersion,
		"product_name":                  "Polylog",
		"product_version":               a.node.Version(),
		"cluster_name":                  q.broker.Metadata.ClusterName(),
		"node":                          rabbit.NodeName(q.broker),
		"erlang_version":                "",
		"erlang_full_version":           runtime.Version(),
		"rates_mode":                    "basic",
		"sample_retention_policies":     retention,
		"exchange_types":                exchangeTypes(),
		"queue_totals":                  queueTotalsOf(totals, past.totals(ageOf(q.r, lengths))),
		"object_totals":                 objects,
		"message_stats":                 past.stats(firstMessage, messageNames, now, ageOf(q.r, messageRates)),
		"churn_rates":                   past.stats(firstChurn, churnNames, now, ageOf(q.r, messageRates)),
		"listeners":                     a.listeners(q.broker),
		"contexts":                      a.contexts(q.broker),
		"statistics_db_event_queue":     0,
		"disable_stats":                 false,
		"enable_queue_totals":           false,
		"is_op_policy_updating_enabled": false,
	})
}

// retention is how long samples are kept, in seconds, in RabbitMQ's format.
var retention = map[string][]int{"global": {60}, "basic": {60}, "detailed": {60}}

// webContext describes the listener and path on which this API is served.
type webContext struct {
	Node        string `json:"node"`
	Description string `json:"description"`
	Path        string `json:"path"`
	IP          string `json:"ip"`
	Port        string `json:"port"`
}

func (a *api) contexts(b *broker.Broker) []webContext {
	all := []webContext{}
	for _, l := range a.listeners(b) {
		if l.Protocol == "http" || l.Protocol == "https" {
			all = append(all, webContext{rabbit.NodeName(b), "Management API", "/api", l.Address, strconv.Itoa(l.Port)})
		}
	}
	return all
}

// mechanisms are the ways to log in.
var mechanisms = []map[string]any{
	{"name": "PLAIN", "description": "SASL PLAIN authentication mechanism", "enabled": true},
	{"name": "AMQPLAIN", "description": "QPid AMQPLAIN mechanism", "enabled": true},
	{"name": "EXTERNAL", "description": "TLS peer verification-based authentication, where a listener has a client CA", "enabled": true},
}

// exchangeTypes are the types that exchanges can have.
func exchangeTypes() []map[string]any {
	types := []map[string]any{}
	for _, t := range []string{
		"direct", "fanout", "headers", "topic", "x-consistent-hash", "x-delayed-message",
		"x-federation-upstream", "x-local-random", "x-modulus-hash", "x-random",
	} {
		types = append(types, map[string]any{"name": t, "description": "AMQP " + t + " exchange", "enabled": true})
	}
	return types
}

// listener is a protocol's listening address.
type listener struct {
	Node     string `json:"node"`
	Protocol string `json:"protocol"`
	Address  string `json:"ip_address"`
	Port     int    `json:"port"`
}

// protocolOf names a listener's protocol as RabbitMQ does.
func protocolOf(l ops.Listener) string {
	switch {
	case l.WebSocket && l.TLS:
		return "https/web-" + l.Protocol
	case l.WebSocket:
		return "http/web-" + l.Protocol
	case !l.TLS:
		return l.Protocol
	case l.Protocol == "http":
		return "https"
	}
	return l.Protocol + "/ssl"
}

func (a *api) listeners(b *broker.Broker) []listener {
	all := []listener{}
	for _, l := range a.node.Listening() {
		host, port := hostPort(l.Address)
		all = append(all, listener{rabbit.NodeName(b), protocolOf(l), host, port})
	}
	return all
}

func (a *api) whoami(q *request) {
	u := q.broker.Metadata.User(q.user)
	if u == nil {
		q.notFound()
		return
	}
	q.answer(map[string]any{"name": u.Name, "tags": u.Tags, "is_internal_user": true})
}

// extensions lists the scripts that RabbitMQ's management UI should load: its core, and the
// federation and shovel plugins.
func (a *api) extensions(q *request) {
	q.answer([]map[string]string{{"javascript": "dispatcher.js"}, {"javascript": "federation.js"}, {"javascript": "shovel.js"}})
}

// loginPage tells RabbitMQ's management UI to use password login rather than OAuth. It needs no
// authentication.
func (a *api) loginPage(q *request) { q.answer(map[string]bool{"oauth_enabled": false}) }
