package amqp

import "sync/atomic"

// counter identifies a per-channel counter, named and defined like RabbitMQ's global
// counters.
type counter uint8

const (
	receivedConfirm    counter = iota // messages that were published on channels in confirm mode
	routed                            // messages routed, counted once per destination queue
	confirmed                         // publishes that were acknowledged
	returnedUnroutable                // unroutable messages that were returned
	dropped                           // unroutable messages that were dropped
	deliveredManual                   // messages sent to consumers that acknowledge
	deliveredAuto                     // messages sent to no-ack consumers
	gotManual                         // messages fetched with basic.get, to be acknowledged
	gotAuto                           // messages fetched with basic.get and no-ack
	gotEmpty                          // basic.get of an empty queue
	redelivered                       // messages sent or fetched again
	acknowledged                      // messages that clients have acknowledged
	declared                          // successful queue.declare, also of existing queues
	receivedBytes                     // body bytes of published messages
	received                          // published messages; first of one counter per size class
	counters           = received + counter(len(SizeClasses)+1)
)

// SizeClasses are the upper bounds, in bytes, of the message size histogram, which has
// one more bucket for larger bodies. RabbitMQ's dashboard expects these values.
var SizeClasses = [...]int{100, 1_000, 10_000, 100_000, 1_000_000, 10_000_000, 50_000_000, 100_000_000}

// counterSet holds a channel's counters. It is safe for concurrent use.
type counterSet [counters]atomic.Int64

func (t *counterSet) count(c counter) { t[c].Add(1) }

// receive counts a message that was published with a body of n bytes.
func (t *counterSet) receive(n int) {
	class := received
	for _, most := range SizeClasses {
		if n <= most {
			break
		}
		class++
	}
	t[class].Add(1)
	t[receivedBytes].Add(int64(n))
}

// receives reports whether any message was published.
func (t *counterSet) receives() bool {
	for i := range t[received:] {
		if t[received:][i].Load() > 0 {
			return true
		}
	}
	return false
}

// Counts are the counters of a channel, or the sum of several, at one moment.
type Counts struct {
	Received, ReceivedConfirm, Routed, Confirmed, Returned, Dropped      int64
	DeliveredManual, DeliveredAuto, GotManual, GotAuto, GotNothing       int64
	Redelivered, Acknowledged, Declared                                  int64
	ConnectionsOpened, ConnectionsClosed, ChannelsOpened, ChannelsClosed int64
	// Logins counts login attempts, LoginsFailed the refused ones.
	Logins, LoginsFailed int64
	// Connections, Channels and Publishers are current numbers. A publisher is a channel that
	// has published.
	Connections, Channels, Publishers int64
	// ReceivedBytes is the total body size of the Received messages, and Sizes their histogram;
	// see SizeClasses.
	ReceivedBytes int64
	Sizes         [len(SizeClasses) + 1]int64
}

func (c *Counts) add(t *counterSet) {
	for to, n := range map[*int64]counter{
		&c.ReceivedConfirm: receivedConfirm, &c.ReceivedBytes: receivedBytes, &c.Routed: routed, &c.Confirmed: confirmed,
		&c.Returned: returnedUnroutable, &c.Dropped: dropped, &c.DeliveredManual: deliveredManual, &c.DeliveredAuto: deliveredAuto,
		&c.GotManual: gotManual, &c.GotAuto: gotAuto, &c.GotNothing: gotEmpty, &c.Redelivered: redelivered,
		&c.Acknowledged: acknowledged, &c.Declared: declared,
	} {
		*to += t[n].Load()
	}
	for i := range c.Sizes {
		n := t[received+counter(i)].Load()
		c.Sizes[i] += n
		c.Received += n
	}
}

// Counts returns the totals since the server started.
func (s *Server) Counts() Counts {
	c := s.stats
	c.mu.Lock()
	defer c.mu.Unlock()
	sum := Counts{
		Logins: c.logins, LoginsFailed: c.failed,
		ConnectionsOpened: c.connected, ConnectionsClosed: c.disconnected, Connections: c.connected - c.disconnected,
		ChannelsOpened: c.opened, ChannelsClosed: c.opened - int64(len(c.live)), Channels: int64(len(c.live)),
	}
	sum.add(&c.closed)
	for t := range c.live {
		sum.add(t)
		if t.receives() {
			sum.Publishers++
		}
	}
	return sum
}

// CountsByVhost returns the message counters since the server started, for each vhost that had
// a channel.
func (s *Server) CountsByVhost() map[string]Counts {
	c := s.stats
	c.mu.Lock()
	defer c.mu.Unlock()
	sums := map[string]*Counts{}
	add := func(vhost string, t *counterSet) {
		if sums[vhost] == nil {
			sums[vhost] = new(Counts)
		}
		sums[vhost].add(t)
	}
	for vhost, t := range c.closedByVhost {
		add(vhost, t)
	}
	for t, vhost := range c.live {
		add(vhost, t)
	}
	all := map[string]Counts{}
	for vhost, sum := range sums {
		all[vhost] = *sum
	}
	return all
}
