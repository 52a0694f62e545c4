package server

import (
	"context"

	"github.com/polylog-mq/polylog/internal/protocol/listen"
)

// Shedder implements ops.Node.
func (s *Server) Shedder() *listen.Shedder { return s.shedder }

// shedWhileUnfit passes the verdict on this node's fitness to the listeners, until ctx is done.
func (s *Server) shedWhileUnfit(ctx context.Context) {
	for serving := true; ; {
		verdict, changed := s.members.WatchFitness()
		switch {
		case serving && !verdict.Serves():
			s.shedder.Shed(verdict.String())
		case !serving && verdict.Serves():
			s.shedder.Resume()
		}
		serving = verdict.Serves()
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
