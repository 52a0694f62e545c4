package server

import (
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/ops/tracing"
	"github.com/polylog-mq/polylog/internal/record"
)

// observer makes the tracer, or returns nil if tracing is off.
func (s *Server) observer(node record.NodeID) broker.Observer {
	endpoint := s.opts.Config.Tracing.Endpoint
	if endpoint == "" {
		return nil
	}
	s.tracer = tracing.New(tracing.Options{Endpoint: endpoint, Version: s.opts.Version, Node: node, Logger: s.log})
	return s.tracer
}

// Tracer returns the tracer, or nil if tracing is off. It may be called once Broker is
// available.
func (s *Server) Tracer() *tracing.Tracer { return s.tracer }
