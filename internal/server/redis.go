package server

import (
	"cmp"
	"context"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/redis"
	"github.com/polylog-mq/polylog/internal/server/config"
)

func redisProtocol() *protocol {
	return &protocol{
		name: "redis", title: "Redis", hint: "streams",
		endpoint:        func(c *config.Config) config.Endpoint { return c.Redis.Endpoint },
		optionalAddress: config.DefaultRedis,
		start:           startRedis,
		inProcess:       true, // any node may have to finish a transaction
	}
}

func startRedis(s *Server) (service, error) {
	server := redis.New(redis.Options{
		Broker: s.Broker(), Access: s.Broker(), Clock: s.opts.Clock, Logger: s.log, Software: "Polylog " + s.opts.Version,
		Flush: s.opts.Config.Redis.Flush, Audit: s.audit, Budget: s.Budget(), RequireLogin: s.opts.Config.RequireLogin,
	})
	if len(s.of("redis")) == 0 {
		return server, nil // which is not listed among the protocols
	}
	return redisService{server}, nil
}

// redisService adapts the Redis server to ops.Clients.
type redisService struct{ *redis.Server }

// Connections implements ops.Clients.
func (r redisService) Connections(context.Context) (all []apitypes.Connection) {
	for _, c := range r.Server.Connections() {
		all = append(all, apitypes.Connection{
			Name: c.Name, Address: c.Client, Client: cmp.Or(c.ClientName, c.Software), Software: c.Software, User: c.User,
			Connected: c.Since.UnixMilli(), TLS: c.TLS,
		})
	}
	return all
}

// CountConnections implements ops.Clients.
func (r redisService) CountConnections() int { return len(r.Server.Connections()) }

// CloseConnection implements ops.Clients.
func (r redisService) CloseConnection(name, _ string) bool { return r.Server.CloseConnection(name) }
