package server

import (
	"context"

	"github.com/polylog-mq/polylog/internal/broker"
)

// logFolderLevel raises a single node's feature level to its folder's data format, which already
// decides what versions open it. That gives a new folder its level, also if its first start was
// interrupted. It fails only when ctx is done, since the node also works at the lower level.
func (s *Server) logFolderLevel(ctx context.Context, e *entry) error {
	b, format := s.Broker(), s.store.Format()
	if e.folder.Member() || b.FeatureLevel() >= format {
		return nil
	}
	err := broker.AwaitContext(ctx, func(done func(error)) { b.RequireLevel(format, done) })
	if err != nil && ctx.Err() == nil {
		s.log.Warn("the feature level stays below the folder's data format until the next start", "error", err)
	}
	return ctx.Err()
}
