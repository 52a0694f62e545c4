package tracing

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"

	common "go.opentelemetry.io/proto/slim/otlp/common/v1"
	resource "go.opentelemetry.io/proto/slim/otlp/resource/v1"
	trace "go.opentelemetry.io/proto/slim/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
)

const tracesPath = "/v1/traces"

// exporter gathers spans and posts them. But for the counters it belongs to Tracer.Run.
type exporter struct {
	url      string
	client   http.Client
	log      *slog.Logger
	resource *resource.Resource
	spans    []*trace.Span
	failing  bool // so that an outage is logged once

	exported, failed atomic.Int64
}

func newExporter(o Options) *exporter {
	return &exporter{
		url:    strings.TrimSuffix(strings.TrimSuffix(o.Endpoint, "/"), tracesPath) + tracesPath,
		client: http.Client{Timeout: exportTime}, log: o.Logger,
		resource: &resource.Resource{Attributes: []*common.KeyValue{
			text("service.name", "polylog"), text("service.version", o.Version), text("service.instance.id", fmt.Sprint(o.Node)),
		}},
	}
}

func (x *exporter) add(ctx context.Context, s *trace.Span) {
	if x.spans = append(x.spans, s); len(x.spans) == maxExport {
		x.flush(ctx)
	}
}

// flush sends the spans gathered. They are not sent again: newer ones would be lost for it.
func (x *exporter) flush(ctx context.Context) {
	if len(x.spans) == 0 {
		return
	}
	err := x.post(ctx)
	if err == nil {
		x.exported.Add(int64(len(x.spans)))
	} else {
		x.failed.Add(int64(len(x.spans)))
	}
	switch {
	case err != nil && !x.failing:
		x.log.Warn("spans are dropped until the collector at tracing.endpoint takes them", "error", err)
	case err == nil && x.failing:
		x.log.Info("the collector takes spans again")
	}
	x.spans, x.failing = nil, err != nil
}

func (x *exporter) post(ctx context.Context) error {
	// On the wire TracesData is the same as the collector's ExportTraceServiceRequest.
	body, err := proto.Marshal(&trace.TracesData{ResourceSpans: []*trace.ResourceSpans{{
		Resource: x.resource, ScopeSpans: []*trace.ScopeSpans{{Scope: &common.InstrumentationScope{Name: "polylog"}, Spans: x.spans}},
	}}})
	if err != nil {
		return fmt.Errorf("encoding spans: %w", err)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, x.url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/x-protobuf")
	answer, err := x.client.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	_, _ = io.CopyN(io.Discard, answer.Body, maxAnswer) // so that the connection is used again
	if answer.StatusCode/100 != 2 {
		return fmt.Errorf("it answers %s", answer.Status)
	}
	return nil
}
