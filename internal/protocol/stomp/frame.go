package stomp

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
)

// A frame is text up to its body. Lines end with LF or CRLF, and a line end between frames is a heartbeat.
//
//	COMMAND
//	name:value
//
//	body NUL

// head is a frame's command and headers. They alias the input or h.unescaped.
type head struct {
	command []byte
	headers []header // only the first of each name
	length  int      // content-length, or -1

	unescaped []byte
}

type header struct{ name, value []byte }

// A backslash and escapes[i] stand for escaped[i].
const (
	escaped = "\r\n:\\"
	escapes = `rnc\`
)

// parse reads the head at the start of b, and returns its size, or 0 if it is incomplete. It does not change b.
func (h *head) parse(b []byte) (size int, err error) {
	h.reset()
	for lines := 0; lines <= maxHeaders+1; lines++ {
		line, _, complete := bytes.Cut(b[size:], []byte{'\n'})
		if bytes.IndexByte(line, 0) >= 0 {
			return 0, malformed("a NUL precedes the empty line that ends the headers")
		}
		if !complete {
			return 0, nil
		}
		size += len(line) + 1
		line = bytes.TrimSuffix(line, []byte{'\r'})
		switch {
		case lines == 0:
			h.command = line
		case len(line) == 0:
			return size, h.parseLength()
		default:
			if err := h.parseHeader(line); err != nil {
				return 0, err
			}
		}
	}
	return 0, malformed("a frame may have at most %d headers", maxHeaders)
}

// reset also drops the references to the input.
func (h *head) reset() {
	clear(h.headers)
	*h = head{headers: h.headers[:0], length: -1, unescaped: reuse(h.unescaped)}
}

// reuse empties a scratch buffer, and drops a large one.
func reuse(b []byte) []byte {
	if cap(b) > smallFrame {
		return nil
	}
	return b[:0]
}

func (h *head) parseHeader(line []byte) (err error) {
	name, value, ok := bytes.Cut(line, []byte{':'})
	if !ok {
		return malformed("a header has no colon")
	}
	if bytes.IndexByte(line, '\\') >= 0 && !h.connects() {
		if name, err = h.unescape(name); err != nil {
			return err
		}
		if value, err = h.unescape(value); err != nil {
			return err
		}
	}
	if !slices.ContainsFunc(h.headers, func(x header) bool { return bytes.Equal(x.name, name) }) {
		h.headers = append(h.headers, header{name, value})
	}
	return nil
}

func (h *head) unescape(text []byte) ([]byte, error) {
	if len(text) == 0 {
		return text, nil
	}
	start := len(h.unescaped)
	for i := 0; i < len(text); i++ {
		c := text[i]
		if c == '\\' {
			i++
			if i == len(text) || strings.IndexByte(escapes, text[i]) < 0 {
				return nil, malformed(`a header has an unknown escape; write a backslash as \\`)
			}
			c = escaped[strings.IndexByte(escapes, text[i])]
		}
		h.unescaped = append(h.unescaped, c)
	}
	return h.unescaped[start:], nil
}

func (h *head) parseLength() error {
	if text := h.get("content-length"); text != nil {
		n, err := strconv.ParseUint(string(bytes.TrimSpace(text)), 10, 31)
		if err != nil {
			return malformed("content-length is not a number of bytes below 2 GiB")
		}
		h.length = int(n)
	}
	return nil
}

func (h *head) is(command string) bool { return string(h.command) == command }
func (h *head) connects() bool         { return h.is("CONNECT") || h.is("STOMP") }

// get returns a header's value, which is nil only if the header is absent.
func (h *head) get(name string) []byte {
	for i := range h.headers {
		if string(h.headers[i].name) == name {
			return h.headers[i].value
		}
	}
	return nil
}

// flag returns a boolean header, or the given value if it is neither true nor false.
func (h *head) flag(name string, otherwise bool) bool {
	text := h.get(name)
	return bytes.EqualFold(text, []byte("true")) || otherwise && !bytes.EqualFold(text, []byte("false"))
}

// bodyEnd returns the index of the NUL that ends a body, or -1 if b lacks it. length is -1 if unknown.
func bodyEnd(b []byte, length int) (int, error) {
	switch {
	case length < 0:
		return bytes.IndexByte(b, 0), nil
	case length >= len(b):
		return -1, nil
	case b[length] != 0:
		return 0, malformed("no NUL follows the body; content-length must count bytes, not characters")
	}
	return length, nil
}

// appendHeader appends a header, unless STOMP cannot carry it: clients would end the frame at a NUL.
func appendHeader[N, V string | []byte](b []byte, name N, value V) []byte {
	start := len(b)
	b = appendEscaped(append(appendEscaped(b, name), ':'), value)
	if len(name) == 0 || bytes.IndexByte(b[start:], 0) >= 0 {
		return b[:start]
	}
	return append(b, '\n')
}

func appendEscaped[T string | []byte](b []byte, text T) []byte {
	for i := range len(text) {
		switch c := text[i]; c {
		case '\r', '\n', ':', '\\':
			b = append(b, '\\', escapes[strings.IndexByte(escaped, c)])
		default:
			b = append(b, c)
		}
	}
	return b
}

func appendNumber(b []byte, name string, n uint64) []byte {
	return append(strconv.AppendUint(append(append(b, name...), ':'), n, 10), '\n')
}

// frameEnd follows each body. Like RabbitMQ's, it has a line end for clients that read lines.
const frameEnd = "\x00\n"

// appendBody completes a frame.
func appendBody[T string | []byte](b []byte, body T) []byte {
	b = append(appendNumber(b, "content-length", uint64(len(body))), '\n')
	return append(append(b, body...), frameEnd...)
}

// FrameLength returns the length of the first frame or heartbeat in the server's output; see listen.WebSocket.
func FrameLength(output []byte) int {
	if output[0] == '\n' {
		return 1
	}
	lines, _, _ := bytes.Cut(output, []byte("\n\n"))
	length := 0
	if text, ok := bytes.CutPrefix(lines[bytes.LastIndexByte(lines, '\n')+1:], []byte("content-length:")); ok {
		length, _ = strconv.Atoi(string(text)) // appendBody has written it, as the last header
	}
	return min(len(lines)+len("\n\n")+length+len(frameEnd), len(output))
}
