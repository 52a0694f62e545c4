package server

import (
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
)

// Setup implements ops.Node.
func (s *Server) Setup() ops.Setup {
	c := &s.opts.Config
	return ops.Setup{Insecure: c.Insecure, RequireLogin: c.RequireLogin, MemoryBytes: s.memory.total, OpenFiles: listen.OpenFiles()}
}
