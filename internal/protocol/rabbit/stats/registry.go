package stats

import (
	"sync"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/state/parameter"
)

// Registry counts the open connections by vhost and by user, and the open channels
// by user, for the limits that operators set. It also keeps the channels' counters. All
// methods may be called from any goroutine.
type Registry struct {
	limits *broker.Broker

	mu                      sync.Mutex
	vhosts, users, channels map[string]int64
	protocols               map[string]int64 // open connections
	// The next five counters are totals since startup. The map c.live holds the open channels'
	// counters, and c.closed holds the sums of closed channels by vhost and protocol.
	logins, failed                  int64
	connected, disconnected, opened int64
	live                            map[*Set]Owner
	closed                          map[Owner]*Set
}

// Owner describes the connection that something is counted for.
type Owner struct {
	User, Vhost, Protocol string
	// LimitsChannels is set if its channels count against the user's max-channels.
	LimitsChannels bool
}

// NewRegistry returns an empty registry, which reads the limits from the broker.
func NewRegistry(limits *broker.Broker) *Registry {
	return &Registry{
		limits: limits, vhosts: map[string]int64{}, users: map[string]int64{}, channels: map[string]int64{}, protocols: map[string]int64{},
		live: map[*Set]Owner{}, closed: map[Owner]*Set{},
	}
}

// Login counts an attempt to log in.
func (c *Registry) Login(ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.logins++
	if !ok {
		c.failed++
	}
}

// Connect counts a new connection, or returns RabbitMQ's error if a limit is reached.
func (c *Registry) Connect(o Owner) error {
	user, vhost := o.User, o.Vhost
	c.mu.Lock()
	defer c.mu.Unlock()
	if n, ok := c.limits.Metadata.UserLimit(user, parameter.MaxConnections); ok && c.users[user] >= n {
		return refusal.New(refusal.NotAllowed, "Connection refused for user '%s': user connection limit (%d) is reached", user, n)
	}
	if n, ok := c.limits.Metadata.TenantLimit(vhost, parameter.MaxConnections); ok && c.vhosts[vhost] >= n {
		return refusal.New(refusal.NotAllowed, "access to vhost '%s' refused for user '%s': connection limit (%d) is reached", vhost, user, n)
	}
	c.users[user]++
	c.vhosts[vhost]++
	c.protocols[o.Protocol]++
	c.connected++
	return nil
}

// Disconnect undoes Connect.
func (c *Registry) Disconnect(o Owner) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.disconnected++
	decrement(c.users, o.User)
	decrement(c.vhosts, o.Vhost)
	decrement(c.protocols, o.Protocol)
}

// Open counts a new channel and returns its counters, or RabbitMQ's error if a limit is reached.
func (c *Registry) Open(o Owner) (*Set, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if o.LimitsChannels {
		if n, ok := c.limits.Metadata.UserLimit(o.User, parameter.MaxChannels); ok && c.channels[o.User] >= n {
			return nil, refusal.New(refusal.NotAllowed, "number of channels opened for user '%s' has reached the maximum allowed user limit of (%d)", o.User, n)
		}
		c.channels[o.User]++
	}
	c.opened++
	t := new(Set)
	c.live[t] = o
	return t, nil
}

// Close undoes Open, and keeps the channel's counts in the totals.
func (c *Registry) Close(t *Set) {
	c.mu.Lock()
	defer c.mu.Unlock()
	o := c.live[t]
	delete(c.live, t)
	if o.LimitsChannels {
		decrement(c.channels, o.User)
	}
	key := Owner{Vhost: o.Vhost, Protocol: o.Protocol}
	past := c.closed[key]
	if past == nil {
		past = new(Set)
		c.closed[key] = past
	}
	for i := range t {
		past[i].Add(t[i].Load())
	}
}

// Counts returns the totals since the server started.
func (c *Registry) Counts() Counts {
	c.mu.Lock()
	defer c.mu.Unlock()
	sum := c.sumLocked(func(Owner) string { return "" })[""]
	sum.Logins, sum.LoginsFailed = c.logins, c.failed
	sum.ConnectionsOpened, sum.ConnectionsClosed, sum.Connections = c.connected, c.disconnected, c.connected-c.disconnected
	sum.ChannelsOpened, sum.ChannelsClosed, sum.Channels = c.opened, c.opened-int64(len(c.live)), int64(len(c.live))
	return sum
}

// ByVhost returns the message counters of each vhost that had a channel.
func (c *Registry) ByVhost() map[string]Counts {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sumLocked(func(o Owner) string { return o.Vhost })
}

// ByProtocol returns the message counters and the open connections of each protocol that was used.
func (c *Registry) ByProtocol() map[string]Counts {
	c.mu.Lock()
	defer c.mu.Unlock()
	sums := c.sumLocked(func(o Owner) string { return o.Protocol })
	for name, n := range c.protocols {
		sum := sums[name]
		sum.Connections = n
		sums[name] = sum
	}
	return sums
}

// sumLocked adds up the counters of all channels, grouped by a key.
func (c *Registry) sumLocked(key func(Owner) string) map[string]Counts {
	sums := map[string]Counts{}
	add := func(o Owner, t *Set, open bool) {
		sum := sums[key(o)]
		sum.Add(t)
		if open && t.receives() {
			sum.Publishers++
		}
		sums[key(o)] = sum
	}
	for o, t := range c.closed {
		add(o, t, false)
	}
	for t, o := range c.live {
		add(o, t, true)
	}
	return sums
}

func decrement(counts map[string]int64, name string) {
	counts[name]--
	if counts[name] == 0 {
		delete(counts, name)
	}
}
