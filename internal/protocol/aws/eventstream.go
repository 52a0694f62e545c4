package aws

import (
	"encoding/binary"
	"hash/crc32"
	"net/http"
)

// An event stream is a streaming response: a sequence of messages, each
//
//	total length (4) | length of the headers (4) | CRC-32 of both (4) | headers | payload | CRC-32 of all (4)
//
// A header is the length of its name (1), the name, a type (1), the length of its value (2) and
// the value. Numbers are big endian.
const (
	preludeLen   = 12
	stringHeader = 7
)

// BeginEvents makes the answer an event stream, and sends the empty first event that
// clients wait for. From then on an error of the operation is sent as the last event. It
// reports whether the client is still there.
func (w *Writer) BeginEvents() bool {
	w.x.streaming = true
	w.x.memory.Requests.Park() // the request stays in memory for as long as the client listens
	h := w.x.w.Header()
	h.Set("X-Amzn-Requestid", w.x.call.RequestID)
	h.Set("Content-Type", "application/vnd.amazon.eventstream")
	w.BeginEvent("initial-response")
	w.Begin()
	w.End()
	return w.SendEvent()
}

// BeginEvent begins an event of a type. What is written next is its payload.
func (w *Writer) BeginEvent(name string) { w.beginMessage("event", ":event-type", name) }

func (w *Writer) beginMessage(kind, header, name string) {
	b := append(w.out.b[:0], make([]byte, preludeLen)...)
	for _, h := range [...][2]string{{header, name}, {":content-type", w.x.contentType()}, {":message-type", kind}} {
		b = append(append(append(b, byte(len(h[0]))), h[0]...), stringHeader)
		b = append(binary.BigEndian.AppendUint16(b, uint16(len(h[1]))), h[1]...)
	}
	binary.BigEndian.PutUint32(b[4:], uint32(len(b)-preludeLen))
	w.out.b, w.follows = b, false
}

// SendEvent sends the event, and reports whether the client accepted it before the write
// deadline. The next event must follow within 20 seconds.
func (w *Writer) SendEvent() bool {
	b := w.out.b
	binary.BigEndian.PutUint32(b, uint32(len(b)+crc32.Size))
	binary.BigEndian.PutUint32(b[8:], crc32.ChecksumIEEE(b[:8]))
	w.out.b = binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
	err := w.x.send()
	w.x.s.buffers.empty(w.out)
	return err == nil && http.NewResponseController(w.x.w).Flush() == nil
}

// sendException ends an event stream with an error.
func (w *Writer) sendException(e *Error) {
	name := e.Type
	if e.Receiver { // the only server-side error that clients recognize in an event stream
		name = "InternalFailureException"
	}
	w.beginMessage("exception", ":exception-type", name)
	w.refusal(name, e)
	w.SendEvent()
}
