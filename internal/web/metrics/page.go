package metrics

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/ops"
)

// scrapeTime bounds how long a scrape waits for shards. It is shorter than Prometheus' default
// scrape timeout.
const scrapeTime = 8 * time.Second

// Pages returns the handlers by pattern. They check no permission, and answer also while
// the server recovers.
func Pages(s ops.Node, m *ops.Meter) map[string]http.Handler {
	process, rabbitProcess := prometheus.NewRegistry(), prometheus.NewRegistry()
	process.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	rabbitProcess.MustRegister(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{Namespace: "rabbitmq"}))
	return map[string]http.Handler{
		"GET /metrics":            &page{node: s, meter: m, always: writeServer, serving: writeNode, rest: prometheus.Gatherers{process, rabbitProcess}},
		"GET /metrics/per-object": &page{node: s, meter: m, serving: writeObjects, rest: rabbitProcess},
		"GET /metrics/detailed":   &page{node: s, meter: m, serving: writeDetailed},
		"GET /metrics/kafka":      &page{node: s, meter: m, serving: writeKafkaExporter},
		"GET /metrics/redpanda":   &page{node: s, meter: m, serving: writeRedpanda},
	}
}

// page is the handler of one metrics path. It writes page.always, page.serving and page.rest,
// in that order. The first and the last may be nil.
type page struct {
	node    ops.Node
	meter   *ops.Meter
	always  func(*scrape)
	serving func(*scrape) // called only after the data folder is open
	rest    prometheus.Gatherer
}

// scrape is one request for a page.
type scrape struct {
	writer
	request *http.Request
	node    ops.Node
	broker  *broker.Broker
	meter   *ops.Meter
	// silent finds the silent shards, once for the whole page.
	silent func() ops.Silent
}

// ServeHTTP answers in Prometheus' text format, or in OpenMetrics if that is preferred.
func (p *page) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), scrapeTime)
	defer cancel()
	s := &scrape{request: r.WithContext(ctx), node: p.node, broker: p.node.Broker(), meter: p.meter}
	s.silent = sync.OnceValue(func() ops.Silent { return ops.FindSilent(ctx, s.broker) })
	format := expfmt.NewFormat(expfmt.TypeTextPlain)
	s.openMetrics = prefersOpenMetrics(r.Header)
	if s.openMetrics {
		format = expfmt.NewFormat(expfmt.TypeOpenMetrics)
	}
	w.Header().Set("Content-Type", string(format))
	out := io.Writer(w)
	if acceptsGzip(r.Header) {
		w.Header().Set("Content-Encoding", "gzip")
		zipped, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // the level is valid
		defer zipped.Close()                                //nolint:errcheck // the client has gone
		out = zipped
	}
	s.out = bufio.NewWriterSize(out, 64<<10)
	if p.always != nil {
		p.always(s)
	}
	if s.broker != nil {
		p.serving(s)
	}
	if p.rest != nil {
		families, _ := p.rest.Gather() // on an error, partial results are still useful
		encoder := expfmt.NewEncoder(s.out, format)
		if s.openMetrics {
			untypeClashes(families)
		}
		for _, f := range families {
			_ = encoder.Encode(f) // fails only if the client disconnected
		}
	}
	s.end()
}

// untypeClashes marks a counter as untyped if its name without _total is the name of another
// family, as with go_memstats_alloc_bytes_total. OpenMetrics drops _total from a counter's
// family name, and its parsers reject a page with two families of the same name. The series
// keep their names.
func untypeClashes(families []*dto.MetricFamily) {
	for _, f := range families {
		short, cut := strings.CutSuffix(f.GetName(), "_total")
		if !cut || f.GetType() != dto.MetricType_COUNTER ||
			!slices.ContainsFunc(families, func(o *dto.MetricFamily) bool { return o.GetName() == short }) {
			continue
		}
		f.Type = dto.MetricType_UNTYPED.Enum()
		for _, m := range f.GetMetric() {
			m.Untyped, m.Counter = &dto.Untyped{Value: new(m.GetCounter().GetValue())}, nil
		}
	}
}
