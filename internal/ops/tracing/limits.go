package tracing

import "time"

const (
	// maxQueued bounds the events that wait, and maxQueuedBytes the batches copied for them.
	maxQueued      = 16 << 10
	maxQueuedBytes = 32 << 20
	// maxState bounds a tracestate, in bytes; a longer one is left out.
	maxState = 512

	// maxExport is the maximum number of spans per request, and exportDelay is how long a span
	// waits for a batch to fill.
	maxExport   = 1024
	exportDelay = 200 * time.Millisecond
	// exportTime bounds a request, and lastExportTime the one made when the server stops.
	exportTime     = 10 * time.Second
	lastExportTime = 250 * time.Millisecond
	// maxAnswer is how many bytes of the collector's answer are read.
	maxAnswer = 64 << 10

	// maxRetries is how often a request is sent again to a collector that is busy.
	maxRetries = 4
	// firstRetryDelay is the pause before the first retry; it doubles with each.
	firstRetryDelay = 250 * time.Millisecond
	// maxRetryDelay bounds the pause before a retry, whatever Retry-After asks for.
	maxRetryDelay = 30 * time.Second
)
