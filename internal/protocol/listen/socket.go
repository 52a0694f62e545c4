package listen

import "net"

// Socket does non-blocking I/O on a TCP connection, with or without TLS. One goroutine may read
// while another writes.
type Socket struct {
	plain  *plainSocket
	secure *secureConn // nil without TLS
}

// NewSocket returns nil unless nc is a TCP connection with raw access, or a TLS connection over one
// that a Gate has accepted from Secure.
func NewSocket(nc net.Conn) *Socket {
	switch c := nc.(type) {
	case *secureConn:
		return &Socket{c.below.socket, c}
	case *net.TCPConn:
		if plain := newPlainSocket(c); plain != nil {
			return &Socket{plain: plain}
		}
	}
	return nil
}

// Read reads up to len(b) available bytes without blocking, possibly none. It returns io.EOF
// once the peer has closed its side. With TLS an error may come with bytes. b must not be empty.
func (s *Socket) Read(b []byte) (int, error) {
	if s.secure != nil {
		return s.secure.read(b, false)
	}
	return s.plain.read(b)
}

// Write writes as much of b as there is room for, perhaps nothing. The rest of b must be the next
// bytes that are written to the connection itself, because TLS may have encrypted them already.
func (s *Socket) Write(b []byte) (int, error) {
	if s.secure != nil {
		return s.secure.write(b)
	}
	return s.plain.write(b)
}

// buffered returns the first input that TLS has taken from the socket, which therefore causes no
// event. ok is false if there is neither input nor an error.
func (s *Socket) buffered() (b []byte, ok bool) {
	if s.secure == nil {
		return nil, false
	}
	b = make([]byte, 256)
	n, err := s.secure.read(b, true) // the next read repeats an error
	return b[:n], n > 0 || err != nil
}
