package server

import "github.com/polylog-mq/polylog/internal/ops"

// Meter returns the meter that the console, the APIs and the metrics share.
func (s *Server) Meter() *ops.Meter { return &s.meter }
