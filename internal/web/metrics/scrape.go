package metrics

import (
	"context"
	"io"
	"net/http"

	"github.com/polylog-mq/polylog/internal/ops"
)

// Scrape writes one of the Pages, such as "/metrics", in Prometheus' text format.
func Scrape(ctx context.Context, n ops.Node, path string, w io.Writer) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, path, http.NoBody)
	if err != nil {
		return err
	}
	Pages(n, n.Meter())["GET "+path].ServeHTTP(bodyOnly{w}, r)
	return nil
}

// bodyOnly is a ResponseWriter that drops the status and the headers.
type bodyOnly struct{ io.Writer }

// Header implements http.ResponseWriter.
func (bodyOnly) Header() http.Header { return http.Header{} }

// WriteHeader implements http.ResponseWriter.
func (bodyOnly) WriteHeader(int) {}
