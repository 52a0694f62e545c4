// Package tracing adds the broker's part to the traces of applications. For a message with
// a sampled W3C traceparent header it makes a span when the message is stored and one for
// each delivery, as children of that parent, and sends them to an OpenTelemetry collector
// by OTLP over HTTP. It never starts a trace and never changes a message.
//
// Tracing must not hold up messages: batches are unpacked and spans are sent by one
// goroutine of its own, and what does not fit into its bounded queue is dropped and counted.
//
//	tracer.go  the queue, and the hooks that the broker calls
//	span.go    traceparent, and all names of spans and attributes
//	export.go  OTLP
package tracing
