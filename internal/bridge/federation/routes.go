package federation

import (
	"cmp"
	"context"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
)

// Route is the way that a link's messages take.
type Route struct {
	// Queue is true for a queue's link, false for an exchange's.
	Queue bool
	// Messages move from Remote, at any of URIs, to Name in Vhost. Do not modify the URIs.
	Vhost, Name, Remote string
	URIs                []*client.URI
	// Upstream is the name of the upstream's parameter.
	Upstream string
}

// Routes returns the routes of the links that may run, in no order. It works on any node, and fails
// only if ctx ends.
func Routes(ctx context.Context, b *broker.Broker) (list []Route, _ error) {
	servers := upstreamsOf(b.Metadata.Parameters())
	for k, t := range New(Options{Broker: b}).wanted(ctx, servers) {
		if t.refusal == "" {
			list = append(list, Route{k.queue != nil, k.vhost, k.name, k.remote, servers[k.vhost].uris[k.upstream], k.upstream})
		}
	}
	return list, ctx.Err()
}

// FirstExchange returns the federated exchange whose name sorts first, or "" if there is none. Unlike Routes it includes
// the links that may not run, which keep their queues at the upstream. It works on any node, and fails only if ctx ends.
func FirstExchange(ctx context.Context, b *broker.Broker) (vhost, name string, _ error) {
	for k := range New(Options{Broker: b}).wanted(ctx, upstreamsOf(b.Metadata.Parameters())) {
		if k.queue == nil && (name == "" || cmp.Or(cmp.Compare(k.name, name), cmp.Compare(k.vhost, vhost)) < 0) {
			vhost, name = k.vhost, k.name
		}
	}
	return vhost, name, ctx.Err()
}
