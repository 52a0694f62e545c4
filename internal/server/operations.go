package server

import "github.com/polylog-mq/polylog/internal/ops"

// Meter returns the meter that the console, the APIs and the metrics share.
func (s *Server) Meter() *ops.Meter { return &s.meter }

// Monitor returns the history and the latest findings of the health checks.
func (s *Server) Monitor() *ops.Monitor { return &s.monitor }

// Sampler returns the sampler of queue rates.
func (s *Server) Sampler() *ops.Sampler {
	s.newSampler.Do(func() { s.sampler = ops.NewSampler(s) })
	return s.sampler
}

// Operations returns the redrives that run on this node.
func (s *Server) Operations() *ops.Operations { return &s.operations }

// Searches returns what this node's searches for messages share.
func (s *Server) Searches() *ops.Searches { return &s.searches }
