package mqtt

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
)

// Options configures a server.
type Options struct {
	Broker    *broker.Broker
	Logger    *slog.Logger
	LoginFrom rabbit.LoginFrom
	// Exchange is the topic exchange of all messages and subscriptions, in each vhost.
	Exchange string
	// DotsSeparate makes a dot in a topic separate levels, as in RabbitMQ.
	DotsSeparate bool
	// MaxSessionExpiry bounds how long a session outlives its connection.
	MaxSessionExpiry time.Duration
	// MaxPacket is the largest packet that a client may send, in bytes.
	MaxPacket int
	// MaxInFlight bounds the unacknowledged deliveries of a connection, from 1 to 65,535.
	MaxInFlight int
}

// Server serves MQTT connections, and publishes the wills that are due on its node.
type Server struct {
	*rabbit.Listener
	shared       *rabbit.Server
	opts         Options
	exchange     []byte
	topics       mapping
	warnedOfDots atomic.Bool
}

// New returns a server that does not listen yet.
func New(shared *rabbit.Server, opts Options) *Server {
	s := &Server{shared: shared, opts: opts, exchange: []byte(opts.Exchange), topics: mapping{opts.DotsSeparate}}
	s.Listener = shared.NewListener(opts.Logger.With("protocol", "mqtt"), opts.LoginFrom, func(c *rabbit.Client) rabbit.Protocol {
		return s.newConnection(c)
	})
	opts.Broker.MQTT.CheckRightsWith(rights{opts.Broker, opts.Exchange})
	opts.Broker.MQTT.PublishWillsWith(func(w *mqttstore.DueWill, done func(error)) {
		go func() { done(s.publishWill(w)) }()
	})
	return s
}
