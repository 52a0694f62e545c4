package tracing

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	collector "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	common "go.opentelemetry.io/proto/slim/otlp/common/v1"
	resource "go.opentelemetry.io/proto/slim/otlp/resource/v1"
	trace "go.opentelemetry.io/proto/slim/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
)

const tracesPath = "/v1/traces"

// exporter batches spans and posts them. Only Tracer.Run uses it, except for the counters.
type exporter struct {
	url      string
	client   http.Client
	log      *slog.Logger
	resource *resource.Resource
	spans    []*trace.Span
	// pause waits before a request is sent again, or until ctx is done.
	pause   func(ctx context.Context, d time.Duration)
	failing bool // the last export failed; used to log an outage only once

	exported, failed atomic.Int64
}

func newExporter(o Options) *exporter {
	return &exporter{
		url:    strings.TrimSuffix(strings.TrimSuffix(o.Endpoint, "/"), tracesPath) + tracesPath,
		client: http.Client{Timeout: exportTime}, log: o.Logger, pause: pause,
		resource: &resource.Resource{Attributes: []*common.KeyValue{
			text("service.name", "polylog"), text("service.version", o.Version), text("service.instance.id", fmt.Sprint(o.Node)),
		}},
	}
}

func (x *exporter) add(ctx context.Context, s *trace.Span) {
	x.spans = append(x.spans, s)
	if len(x.spans) == maxExport {
		x.flush(ctx)
	}
}

// flush sends the batched spans, and counts them as exported or failed.
func (x *exporter) flush(ctx context.Context) {
	if len(x.spans) == 0 {
		return
	}
	accepted, err := x.export(ctx)
	x.exported.Add(accepted)
	x.failed.Add(int64(len(x.spans)) - accepted)
	switch {
	case err != nil && !x.failing:
		x.log.Warn("spans are dropped until the collector at tracing.endpoint takes them", "error", err)
	case err == nil && x.failing:
		x.log.Info("the collector accepts spans again")
	}
	x.spans, x.failing = nil, err != nil
}

// export posts the spans, and retries if the collector is busy. It returns the number of
// accepted spans, and the error for the other spans. While export runs, new events wait in the
// tracer's bounded queue.
func (x *exporter) export(ctx context.Context) (accepted int64, err error) {
	body, err := proto.Marshal(&collector.ExportTraceServiceRequest{ResourceSpans: []*trace.ResourceSpans{{
		Resource: x.resource, ScopeSpans: []*trace.ScopeSpans{{Scope: &common.InstrumentationScope{Name: "polylog"}, Spans: x.spans}},
	}}})
	if err != nil {
		return 0, fmt.Errorf("encoding spans: %w", err)
	}
	for retries := 0; ; retries++ {
		accepted, err = x.post(ctx, body)
		busy, ok := errors.AsType[*busyError](err)
		if !ok || retries == maxRetries {
			return accepted, err
		}
		x.pause(ctx, min(max(firstRetryDelay<<retries, busy.retryAfter), maxRetryDelay))
	}
}

// busyError is a response that the OTLP specification defines as retryable.
type busyError struct {
	status     string
	retryAfter time.Duration // the collector's Retry-After, or 0
}

func (e *busyError) Error() string { return "it answers " + e.status }

// post sends one HTTP request to the collector, and returns the number of accepted spans.
func (x *exporter) post(ctx context.Context, body []byte) (accepted int64, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, x.url, bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	request.Header.Set("Content-Type", "application/x-protobuf")
	answer, err := x.client.Do(request)
	if err != nil {
		return 0, err
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(answer.Body, maxAnswer)) // the status is valid even if the body is truncated
	switch answer.StatusCode {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return 0, &busyError{answer.Status, retryAfter(answer.Header.Get("Retry-After"))}
	}
	if answer.StatusCode/100 != 2 {
		return 0, fmt.Errorf("it answers %s", answer.Status)
	}
	sent := int64(len(x.spans))
	var response collector.ExportTraceServiceResponse
	if proto.Unmarshal(text, &response) == nil {
		if partial := response.GetPartialSuccess(); partial.GetRejectedSpans() > 0 {
			rejected := min(partial.GetRejectedSpans(), sent)
			return sent - rejected, fmt.Errorf("it rejects %d of %d spans: %.200q", rejected, sent, partial.GetErrorMessage())
		}
	}
	return sent, nil
}

// retryAfter parses a Retry-After header, which holds seconds or a date. It returns 0 for any
// other text.
func retryAfter(text string) time.Duration {
	if seconds, err := strconv.ParseUint(text, 10, 31); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if at, err := http.ParseTime(text); err == nil {
		return time.Until(at)
	}
	return 0
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
