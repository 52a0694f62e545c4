package server

import (
	"github.com/polylog-mq/polylog/internal/lib/mismatch"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/protocol/mqtt"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/server/config"
)

func mqttProtocol() *protocol {
	return &protocol{
		name: "mqtt", title: "MQTT",
		endpoint:           func(c *config.Config) config.Endpoint { return c.MQTT.Endpoint },
		optionalClientCert: true,
		webSocket: func(c *config.Config) listen.WebSocket {
			return listen.WebSocket{Paths: []string{"/ws", "/mqtt"}, Subprotocols: []string{"mqtt", "mqttv3.1"}, RefusesText: c.MQTT.RefuseText}
		},
		start:     startMQTT,
		inProcess: true, // any node may have to publish a will
	}
}

func startMQTT(s *Server) (service, error) {
	c := &s.opts.Config.MQTT
	server := mqtt.New(s.amqp.Server, mqtt.Options{
		Broker: s.Broker(), Logger: s.log, LoginFrom: rabbit.LoginFrom(c.LoginFrom),
		Exchange: c.Exchange, DotsSeparate: c.DotsSeparate, MaxSessionExpiry: c.MaxSessionExpiry,
		MaxPacket: int(c.MaxPacketSize), MaxInFlight: c.MaxInFlight,
	})
	if len(s.of("mqtt")) == 0 {
		return server, nil // which is not listed among the protocols
	}
	server.RefuseOthers(mismatch.MQTT)
	return rabbitService{server, s.amqp.Server, server.Listener}, nil
}
