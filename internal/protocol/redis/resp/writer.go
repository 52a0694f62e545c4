package resp

import (
	"strconv"
	"strings"
)

// Writer encodes replies in the client's protocol version. B holds the output; the Writer's
// owner may take or truncate it.
type Writer struct {
	B []byte
	// Three says that the client speaks RESP3; else it is RESP2.
	Three bool
	// OnError, if not nil, is called for every error reply.
	OnError func(text string)
}

// head writes the line that begins a value. Nearly all lengths have few digits.
func (w *Writer) head(kind byte, n int) {
	switch u := uint(n); {
	case u < 10:
		w.B = append(w.B, kind, byte('0'+u), '\r', '\n')
	case u < 100:
		w.B = append(w.B, kind, byte('0'+u/10), byte('0'+u%10), '\r', '\n')
	case u < 1000:
		w.B = append(w.B, kind, byte('0'+u/100), byte('0'+u/10%10), byte('0'+u%10), '\r', '\n')
	default:
		w.B = append(strconv.AppendInt(append(w.B, kind), int64(n), 10), '\r', '\n')
	}
}

// Simple writes a short status, such as OK.
func (w *Writer) Simple(s string) {
	w.B = append(w.B, '+')
	w.B = append(w.B, s...)
	w.B = append(w.B, '\r', '\n')
}

// Error writes an error, which begins with its code. Line ends in it become spaces.
func (w *Writer) Error(s string) {
	if w.OnError != nil {
		w.OnError(s)
	}
	if strings.ContainsAny(s, "\r\n") {
		s = strings.NewReplacer("\r", " ", "\n", " ").Replace(s)
	}
	w.B = append(w.B, '-')
	w.B = append(w.B, s...)
	w.B = append(w.B, '\r', '\n')
}

// Int writes an integer.
func (w *Writer) Int(n int64) {
	w.B = append(w.B, ':')
	w.B = strconv.AppendInt(w.B, n, 10)
	w.B = append(w.B, '\r', '\n')
}

// Bulk writes bytes.
func (w *Writer) Bulk(b []byte) {
	w.head('$', len(b))
	w.B = append(w.B, b...)
	w.B = append(w.B, '\r', '\n')
}

// String writes text as Bulk does.
func (w *Writer) String(s string) {
	w.head('$', len(s))
	w.B = append(w.B, s...)
	w.B = append(w.B, '\r', '\n')
}

// Text writes text for people, which RESP3 marks as such.
func (w *Writer) Text(s string) {
	if !w.Three {
		w.String(s)
		return
	}
	w.head('=', len(s)+4)
	w.B = append(w.B, "txt:"...)
	w.B = append(w.B, s...)
	w.B = append(w.B, '\r', '\n')
}

// Array begins an array of n values, which follow.
func (w *Writer) Array(n int) { w.head('*', n) }

// Map begins a map of n pairs, which follow; in RESP2 an array of their parts.
func (w *Writer) Map(n int) {
	if w.Three {
		w.head('%', n)
		return
	}
	w.head('*', 2*n)
}

// Set begins a set of n values, which follow; in RESP2 an array.
func (w *Writer) Set(n int) {
	if w.Three {
		w.head('~', n)
		return
	}
	w.head('*', n)
}

// Push begins n values that are sent out of band; in RESP2 an array.
func (w *Writer) Push(n int) {
	if w.Three {
		w.head('>', n)
		return
	}
	w.head('*', n)
}

// Null writes a null; in RESP2, the null bulk string.
func (w *Writer) Null() {
	if w.Three {
		w.B = append(w.B, "_\r\n"...)
		return
	}
	w.B = append(w.B, "$-1\r\n"...)
}

// NullArray writes a null; in RESP2, the null array.
func (w *Writer) NullArray() {
	if w.Three {
		w.B = append(w.B, "_\r\n"...)
		return
	}
	w.B = append(w.B, "*-1\r\n"...)
}
