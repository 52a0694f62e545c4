package server

import (
	"context"
	"fmt"
	"io"

	"github.com/polylog-mq/polylog/internal/ops/diagnostics"
	"github.com/polylog-mq/polylog/internal/ops/nodereport"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/web/metrics"
)

// prepareDiagnostics creates the collector of debug bundles, which also works while the node waits for its cluster.
func (s *Server) prepareDiagnostics(node record.NodeID) {
	settings := map[string]string{}
	for _, v := range (&config.Loaded{Config: s.opts.Config}).Values() {
		settings[v.Key] = fmt.Sprint(v.Value)
	}
	s.diagnostics = diagnostics.NewCollector(node, &s.calls, nodereport.Sources(s, nodereport.Options{
		Settings: settings, Log: s.recentLog, FS: s.opts.FS, DataDir: s.opts.Config.Data.Dir, ReadKernelFile: readKernelFile,
		Scrape: func(ctx context.Context, path string, w io.Writer) error { return metrics.Scrape(ctx, s, path, w) },
	}))
}

// Diagnostics implements ops.Node.
func (s *Server) Diagnostics() *diagnostics.Collector { return s.diagnostics }
