package server

import (
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/web"
)

func sqlProtocol() *protocol {
	return &protocol{
		name: "sql", title: "SQL", hint: "ksqlDB's REST API; or run polylog sql",
		endpoint:        func(c *config.Config) config.Endpoint { return c.SQL.Endpoint },
		optional:        func(c *config.Config) *config.OptionalEndpoint { return &c.SQL.OptionalEndpoint },
		optionalAddress: config.DefaultSQL, marker: "SQLPORT",
		alpn:  []string{"h2", "http/1.1"},
		start: func(s *Server) (service, error) { return s.newHTTPService("sql", web.NewSQL(s)), nil },
	}
}
