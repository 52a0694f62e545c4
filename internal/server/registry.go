package server

import (
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/web"
)

func registryProtocol() *protocol {
	return &protocol{
		name: "registry", title: "Schema registry", hint: "schemas: Avro, Protobuf, JSON Schema",
		endpoint:        func(c *config.Config) config.Endpoint { return c.Registry.Endpoint },
		optional:        func(c *config.Config) *config.OptionalEndpoint { return &c.Registry.OptionalEndpoint },
		optionalAddress: config.DefaultRegistry, marker: "REGISTRY",
		alpn:  []string{"h2", "http/1.1"},
		start: func(s *Server) (service, error) { return s.newHTTPService("registry", web.NewRegistry(s)), nil },
	}
}
