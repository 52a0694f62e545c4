package tracing

import "time"

const (
	// maxQueued bounds the number of queued events, and maxQueuedBytes the total size of the
	// batches copied into those events.
	maxQueued      = 16 << 10
	maxQueuedBytes = 32 << 20
	// maxState bounds a tracestate, in bytes; a longer one is left out.
	maxState = 512

	// maxExport is the maximum number of spans per request, and exportDelay is how long a span
	// waits for a batch to fill.
	maxExport   = 1024
	exportDelay = 200 * time.Millisecond
	// exportTime bounds an export request, and lastExportTime the final export when the server
	// stops.
	exportTime     = 10 * time.Second
	lastExportTime = 250 * time.Millisecond
	// maxAnswer is how many bytes of the collector's answer are read.
	maxAnswer = 64 << 10

	// maxRetries is the maximum number of retries of a request to a busy collector.
	maxRetries = 4
	// firstRetryDelay is the pause before the first retry. The pause doubles with each further
	// retry.
	firstRetryDelay = 250 * time.Millisecond
	// maxRetryDelay bounds the pause before a retry, whatever Retry-After asks for.
	maxRetryDelay = 30 * time.Second
)
