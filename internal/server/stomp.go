package server

import (
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/stomp"
	"github.com/polylog-mq/polylog/internal/server/config"
)

func stompProtocol() *protocol {
	return &protocol{
		name: "stomp", title: "STOMP",
		endpoint:           func(c *config.Config) config.Endpoint { return c.STOMP.Endpoint },
		optionalClientCert: true,
		webSocket: func(*config.Config) listen.WebSocket {
			return listen.WebSocket{
				Paths:        []string{"/ws"},
				Subprotocols: []string{"v12.stomp", "v11.stomp", "v10.stomp"},
				FrameLength:  stomp.FrameLength,
			}
		},
		start: startSTOMP,
	}
}

func startSTOMP(s *Server) (service, error) {
	c := &s.opts.Config
	l := stomp.New(s.amqp.Server, stomp.Options{
		Logger: s.log, LoginFrom: rabbit.LoginFrom(c.STOMP.LoginFrom),
		Server: c.AMQP.Product + "/" + c.AMQP.ProductVersion, // some clients choose their dialect by it
	})
	return rabbitService{l, s.amqp.Server, l}, nil
}
