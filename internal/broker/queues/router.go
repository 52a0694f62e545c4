package queues

import (
	"math/rand/v2"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Routes is the result of Route. The caller may retain it.
type Routes struct {
	// Queues are the targets, each once. The slice is shared: read only.
	Queues []*Queue
	// Delayed is set if the message passed an x-delayed-message exchange, so that its x-delay
	// header applies.
	Delayed bool
	// Selection is set if the message passed an SNS topic that does not deliver every message as
	// it is. Queues are then only the candidates, and the publisher must ask package sns.
	Selection *Selection
}

// Router routes the messages of one connection (or another single goroutine), and caches the
// results. It is not safe for concurrent use; its memory is bounded.
type Router struct {
	queues *Queues
	tenant string

	found  route.Found
	key    []byte
	random *rand.ChaCha8 // nil until it is needed
	// cache holds the routes that were found at r.version of the routing table; cachedTargets
	// is the total number of their targets.
	version       uint64
	cache         map[string]Routes
	cachedTargets int
}

// Properties sets the function that supplies message properties to exchanges that hash one.
// Route and RouteAll call fn with the property's AMQP name; it returns nil if the message has
// no such property.
func (r *Router) Properties(fn func(name string) []byte) { r.found.Property = fn }

// Inside marks the messages as the broker's own, such as dead letters, which may use
// internal exchanges. Call it before the first Route.
func (r *Router) Inside() { r.found.Inside = true }

// NewRouter returns a router for a tenant.
func (x *Queues) NewRouter(tenant string) *Router {
	r := &Router{queues: x, tenant: shard.TenantKey(tenant)}
	r.found.Draw = r.draw
	return r
}

// draw returns a random number.
func (r *Router) draw() uint64 {
	if r.random == nil {
		var seed [32]byte
		_ = r.queues.node.Random(seed[:]) // a failure only reduces randomness
		r.random = rand.NewChaCha8(seed)
	}
	return r.random.Uint64()
}

// Route returns a message's target queues, possibly none. exchange and key are not
// retained; headers may be nil. Errors: ErrUnknownExchange, ErrInternalExchange (see
// Inside). It takes no lock, and does not allocate for a cached (exchange, key).
// Results of headers exchanges are never cached.
func (r *Router) Route(exchange, key []byte, headers route.Table) (Routes, error) {
	if v := r.queues.node.Routes.Version(); v != r.version {
		r.clearCache()
		r.version = v
	}
	r.key = append(append(append(r.key[:0], byte(len(exchange))), exchange...), key...)
	if known, ok := r.cache[string(r.key)]; ok {
		return known, nil
	}
	routes, varies, err := r.lookup(exchange, key, nil, headers)
	if err == nil && !varies {
		r.addToCache(routes)
	}
	return routes, err
}

// RouteOnce is Router.Route for a single message without a key, for which a cache would be of no use.
func (h Hooks) RouteOnce(tenant, exchange string, headers route.Table) (Routes, error) {
	routes, _, err := h.x.NewRouter(tenant).lookup([]byte(exchange), nil, nil, headers)
	return routes, err
}

func (r *Router) clearCache() {
	clear(r.cache)
	r.cachedTargets = 0
}

func (r *Router) addToCache(routes Routes) {
	if len(routes.Queues) > maxCachedTargets {
		return
	}
	if len(r.cache) >= maxCachedRoutes || r.cachedTargets+len(routes.Queues) > maxCachedTargets {
		r.clearCache()
	}
	if r.cache == nil {
		r.cache = map[string]Routes{}
	}
	r.cache[string(r.key)] = routes
	r.cachedTargets += len(routes.Queues)
}

// lookup routes a message without the cache.
func (r *Router) lookup(exchange, key []byte, more [][]byte, headers route.Table) (routes Routes, varies bool, err error) {
	if len(exchange) == 0 {
		routes.addByName(r.queues, r.tenant, key)
		for _, key := range more {
			routes.addByName(r.queues, r.tenant, key)
		}
		return routes, false, nil
	}
	f := &r.found
	f.More = more
	defer func() { f.More = nil }()
	snapshot := r.queues.node.Routes.Snapshot()
	if err := snapshot.Lookup(f, r.tenant, exchange, key, headers); err != nil {
		return routes, false, err
	}
	routes.Delayed = f.Delays
	if len(f.Dests) > 0 {
		routes.Queues = make([]*Queue, 0, len(f.Dests))
	}
	for _, d := range f.Dests {
		if t := r.queues.node.Topics.ByID(d.Topic); t != nil {
			routes.Queues = append(routes.Queues, r.queues.ofTopic(t, key))
		}
	}
	if len(f.Subscriptions) > 0 || f.FIFO != nil {
		routes.addSelection(r.queues, snapshot, f, key)
	}
	return routes, f.Varies, nil
}

// addByName routes through the default exchange: it adds the queue that the key names.
func (routes *Routes) addByName(x *Queues, tenant string, key []byte) {
	t := x.node.Topics.ByName(tenant, string(key))
	if t == nil || x.definitions.IsRestrictedLink(tenant, t.Name) {
		return
	}
	if q := x.ofTopic(t, key); !slices.Contains(routes.Queues, q) {
		routes.Queues = append(routes.Queues, q)
	}
}

// RouteAll is Route for a message with several keys: its own, then those of AMQP's CC and BCC
// headers. It returns the union of their queues. An exchange's alternate gets the message if no
// key matches. Results for more than one key are not cached.
func (r *Router) RouteAll(exchange []byte, keys [][]byte, headers route.Table) (Routes, error) {
	if len(keys) == 1 {
		return r.Route(exchange, keys[0], headers)
	}
	routes, _, err := r.lookup(exchange, keys[0], keys[1:], headers)
	return routes, err
}
