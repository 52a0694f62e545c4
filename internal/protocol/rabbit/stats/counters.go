package stats

import "sync/atomic"

// Counter identifies a per-channel counter, named and defined like RabbitMQ's global
// counters.
type Counter uint8

// The counters.
const (
	ReceivedConfirm    Counter = iota // messages that were published on channels in confirm mode
	Routed                            // messages routed, counted once per destination queue
	Confirmed                         // publishes that were acknowledged
	ReturnedUnroutable                // unroutable messages that were returned
	Dropped                           // unroutable messages that were dropped
	DeliveredManual                   // messages sent to consumers that acknowledge
	DeliveredAuto                     // messages sent to no-ack consumers
	GotManual                         // messages fetched with basic.get, to be acknowledged
	GotAuto                           // messages fetched with basic.get and no-ack
	GotEmpty                          // basic.get of an empty queue
	Redelivered                       // messages sent or fetched again
	Acknowledged                      // messages that clients have acknowledged
	Declared                          // successful declarations of queues, also of existing ones
	Skipped                           // deliveries that the protocol has not passed on
	receivedBytes                     // body bytes of published messages
	received                          // published messages; first of one counter per size class
	counters           = received + Counter(len(SizeClasses)+1)
)

// SizeClasses are the upper bounds, in bytes, of the message size histogram, which has
// one more bucket for larger bodies. RabbitMQ's dashboard expects these values.
var SizeClasses = [...]int{100, 1_000, 10_000, 100_000, 1_000_000, 10_000_000, 50_000_000, 100_000_000}

// Set holds a channel's counters. It is safe for concurrent use.
type Set [counters]atomic.Int64

// Count adds one to a counter.
func (t *Set) Count(c Counter) { t[c].Add(1) }

// Receive counts a message that was published with a body of n bytes.
func (t *Set) Receive(n int) {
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
func (t *Set) receives() bool {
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
	Redelivered, Acknowledged, Declared, Skipped                         int64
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

// Add adds a channel's counters.
func (c *Counts) Add(t *Set) {
	c.ReceivedConfirm += t[ReceivedConfirm].Load()
	c.ReceivedBytes += t[receivedBytes].Load()
	c.Routed += t[Routed].Load()
	c.Confirmed += t[Confirmed].Load()
	c.Returned += t[ReturnedUnroutable].Load()
	c.Dropped += t[Dropped].Load()
	c.DeliveredManual += t[DeliveredManual].Load()
	c.DeliveredAuto += t[DeliveredAuto].Load()
	c.GotManual += t[GotManual].Load()
	c.GotAuto += t[GotAuto].Load()
	c.GotNothing += t[GotEmpty].Load()
	c.Redelivered += t[Redelivered].Load()
	c.Acknowledged += t[Acknowledged].Load()
	c.Declared += t[Declared].Load()
	c.Skipped += t[Skipped].Load()
	for i := range c.Sizes {
		n := t[received+Counter(i)].Load()
		c.Sizes[i] += n
		c.Received += n
	}
}
