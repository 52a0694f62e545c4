package rabbit

import "github.com/polylog-mq/polylog/internal/protocol/rabbit/message"

// Protocol translates the frames of one connection. The reader calls all methods.
type Protocol interface {
	// Traits is called by Client.Speak.
	Traits() Traits
	// Feed handles the complete frames at the start of b. It returns their total length, and the
	// length of the next frame or 0 if that is unknown. An error ends the connection after its
	// output is written.
	Feed(b []byte) (n, need int, err error)
	// FeedNonBlocking handles the first frame of b if that cannot block, and returns its length or
	// 0. It runs on the poller, and reports errors through Client.Defer.
	FeedNonBlocking(b []byte) int
	// Disconnect tells the client that the server closes the connection. Its channels send nothing more.
	Disconnect(reason string)
	// Blocked reports that publishing has stopped for a reason, or has resumed if that is empty.
	Blocked(reason string)
	// Describe adds what was negotiated.
	Describe(info *ConnectionInfo)
}

// ShutdownReason is what Protocol.Disconnect receives when a connection has been drained.
const ShutdownReason = "broker forced connection closure with reason 'shutdown'"

// Finisher is a Protocol with state that outlives the channels.
type Finisher interface {
	// Finish is called once, however the connection has ended, after its exclusive queues were deleted.
	Finish()
}

// Traits are the properties in which protocols differ.
type Traits struct {
	// Name is the protocol in the audit log, Label in RabbitMQ's metrics, and Title for people.
	Name, Label, Title string
	// LimitsChannels is set if channels count against the user's max-channels.
	LimitsChannels bool
	// ReadsDuringAlarm is set if Blocked can stop a client's publishes without its other frames.
	ReadsDuringAlarm bool
}

// ChannelProtocol encodes the output of a channel. Any goroutine may call the methods
// that append, with the outbox locked: they must not block, and may call only Client.Post.
type ChannelProtocol interface {
	// AppendConfirm reports the outcome of the next publishes.
	AppendConfirm(b []byte, c Confirm) []byte
	// AppendDelivery sends a message. tag is its number for Channel.Settle.
	AppendDelivery(b []byte, to *Subscription, d *message.Delivery, tag uint64) []byte
	// Cancelled reports that the broker has ended a subscription. Any goroutine may call it.
	Cancelled(s *Subscription, reason error)
	// Fail must release the channel and tell the client. The reader calls it.
	Fail(during Activity, err error)
}

// Activity is what a channel was doing when it failed.
type Activity uint8

// The activities.
const (
	Publishing Activity = iota // the outcome of a publish is unknown, or cannot be reported
	Consuming                  // the user has lost the right
	Settling                   // a delivery has reached the consumer timeout, or lost its annotations
)

// Returner is a ChannelProtocol whose confirms say only yes or no, as in AMQP 0-9-1. It sends
// unroutable mandatory messages back, and its channel fails at an invalid message.
type Returner interface {
	AppendReturn(b []byte, m *message.Message) []byte
}
