package amqp

import (
	"sync"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/state/parameter"
)

// serverStats counts the open connections by vhost and by user, and the open channels
// by user, for the limits that operators set. It also keeps the channels' counters. All
// methods may be called from any goroutine.
type serverStats struct {
	limits *broker.Broker

	mu                      sync.Mutex
	vhosts, users, channels map[string]int64
	// The next five counters are totals since startup. The map c.live holds the open channels'
	// counters, and c.closed holds the sum for all closed channels.
	logins, failed                  int64
	connected, disconnected, opened int64
	live                            map[*counterSet]string // values are the vhosts
	closed                          counterSet
	// closedByVhost holds the counters of closed channels, summed per vhost.
	closedByVhost map[string]*counterSet
}

func newServerStats(limits *broker.Broker) *serverStats {
	return &serverStats{limits: limits, vhosts: map[string]int64{}, users: map[string]int64{}, channels: map[string]int64{}, live: map[*counterSet]string{}, closedByVhost: map[string]*counterSet{}}
}

// login counts an attempt to log in.
func (c *serverStats) login(ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.logins++
	if !ok {
		c.failed++
	}
}

// connect counts a new connection, or returns RabbitMQ's error if a limit is reached.
func (c *serverStats) connect(user, vhost string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n, ok := c.limits.Metadata.UserLimit(user, parameter.MaxConnections); ok && c.users[user] >= n {
		return refuse(codeNotAllowed, "Connection refused for user '%s': user connection limit (%d) is reached", user, n)
	}
	if n, ok := c.limits.Metadata.TenantLimit(vhost, parameter.MaxConnections); ok && c.vhosts[vhost] >= n {
		return refuse(codeNotAllowed, "access to vhost '%s' refused for user '%s': connection limit (%d) is reached", vhost, user, n)
	}
	c.users[user]++
	c.vhosts[vhost]++
	c.connected++
	return nil
}

func (c *serverStats) disconnect(user, vhost string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.disconnected++
	decrement(c.users, user)
	decrement(c.vhosts, vhost)
}

// open counts a new channel and returns its counters, or RabbitMQ's error if a limit is reached.
func (c *serverStats) open(user, vhost string) (*counterSet, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n, ok := c.limits.Metadata.UserLimit(user, parameter.MaxChannels); ok && c.channels[user] >= n {
		return nil, refuse(codeNotAllowed, "number of channels opened for user '%s' has reached the maximum allowed user limit of (%d)", user, n)
	}
	c.channels[user]++
	c.opened++
	t := new(counterSet)
	c.live[t] = vhost
	return t, nil
}

func (c *serverStats) close(user string, t *counterSet) {
	c.mu.Lock()
	defer c.mu.Unlock()
	past := c.closedByVhost[c.live[t]]
	if past == nil {
		past = new(counterSet)
		c.closedByVhost[c.live[t]] = past
	}
	delete(c.live, t)
	for i := range t {
		c.closed[i].Add(t[i].Load())
		past[i].Add(t[i].Load())
	}
	decrement(c.channels, user)
}

func decrement(counts map[string]int64, name string) {
	if counts[name]--; counts[name] == 0 {
		delete(counts, name)
	}
}
