// Package aws generates load for SQS and Kinesis servers. It encodes requests by hand and
// parses only the JSON fields that it needs, so that a run measures the server.
package aws

import (
	"bufio"
	"bytes"
	"fmt"
	"iter"
	"net"
	"net/http"
	"strconv"
	"time"
)

// Service holds the values that identify an AWS service in a request.
type Service struct {
	Name   string // service name in the signature's scope
	Target string // prefix of X-Amz-Target
	JSON   string // the version of AWS JSON
}

// answerTime is the timeout of one request. To save work, a connection's deadline is renewed at
// most once per renewalTime.
const (
	answerTime  = time.Minute
	renewalTime = time.Second
)

// Conn is one HTTP/1.1 connection, for one goroutine. It connects when it is first
// used, and again after a server has closed it.
type Conn struct {
	addr    string
	head    []byte // constant start of every request, up to the action
	signer  signer
	socket  net.Conn
	renewed time.Time // when the socket's deadline was set
	reader  *bufio.Reader
	request []byte
	answer  bytes.Buffer
}

// Conn returns a connection to a server of the service, whose requests carry a dummy signature.
func (s Service) Conn(addr string) *Conn { return s.signedConn(addr, Key{}) }

func (s Service) signedConn(addr string, key Key) *Conn {
	return &Conn{
		addr: addr, signer: signer{Service: s, key: key, host: addr},
		head: fmt.Appendf(nil, "POST / HTTP/1.1\r\nHost: %s\r\nContent-Type: application/x-amz-json-%s\r\nX-Amz-Target: %s.", addr, s.JSON, s.Target),
	}
}

// Call is Write and Read.
func (c *Conn) Call(action string, body []byte) ([]byte, error) {
	if err := c.Write(action, body); err != nil {
		return nil, err
	}
	return c.Read()
}

// Write sends a request.
func (c *Conn) Write(action string, body []byte) (err error) {
	if c.socket == nil {
		if c.socket, err = net.DialTimeout("tcp", c.addr, answerTime); err != nil {
			return err
		}
		c.reader, c.renewed = bufio.NewReaderSize(c.socket, 16<<10), time.Time{}
	}
	if time.Since(c.renewed) > renewalTime {
		c.renewed = time.Now()
		if err := c.socket.SetDeadline(c.renewed.Add(answerTime)); err != nil {
			return err
		}
	}
	b := append(append(append(c.request[:0], c.head...), action...), "\r\n"...)
	b = append(c.signer.appendHeaders(b, action, body), "\r\nContent-Length: "...)
	c.request = append(append(strconv.AppendInt(b, int64(len(body)), 10), "\r\n\r\n"...), body...)
	_, err = c.socket.Write(c.request)
	return err
}

// Read returns the body of the next answer, which is valid until the next Read. Any
// status but 200 is an error.
func (c *Conn) Read() ([]byte, error) {
	if _, err := c.reader.Peek(1); err != nil {
		return nil, err
	}
	arrived, _ := c.reader.Peek(c.reader.Buffered())
	if header, body, ok := plainSuccess(arrived); ok && header+body <= c.reader.Size() {
		answer, err := c.reader.Peek(header + body)
		if err != nil {
			return nil, err
		}
		_, err = c.reader.Discard(len(answer))
		return answer[header:], err
	}
	r, err := http.ReadResponse(c.reader, nil)
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()
	c.answer.Reset()
	if _, err := c.answer.ReadFrom(r.Body); err != nil {
		return nil, err
	}
	if r.Close {
		c.Close()
	}
	if r.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %.200s", r.Status, c.answer.Bytes())
	}
	return c.answer.Bytes(), nil
}

// plainSuccess returns the sizes of a response's header and body, in bytes, if b starts with the
// whole header of a 200 response that has a Content-Length and keeps the connection open. It is
// much cheaper than http.ReadResponse, which allocates every header field.
func plainSuccess(b []byte) (header, body int, ok bool) {
	if !bytes.HasPrefix(b, []byte("HTTP/1.1 200")) {
		return 0, 0, false
	}
	body = -1
	for line := range bytes.Lines(b) {
		header += len(line)
		name, value, _ := bytes.Cut(line, []byte(":"))
		value = bytes.TrimSpace(value)
		switch {
		case string(line) == "\r\n":
			return header, body, body >= 0
		case bytes.EqualFold(name, []byte("Content-Length")):
			n, err := strconv.Atoi(string(value))
			body = n
			if err != nil {
				return 0, 0, false
			}
		case bytes.EqualFold(name, []byte("Connection")) && !bytes.EqualFold(value, []byte("keep-alive")):
			return 0, 0, false
		}
	}
	return 0, 0, false
}

// Close closes the socket, if there is one.
func (c *Conn) Close() {
	if c.socket != nil {
		_ = c.socket.Close()
		c.socket = nil
	}
}

// Strings yields the raw values of all JSON string fields with the given name, at any depth.
// The values must not contain quotes.
func Strings(answer []byte, name string) iter.Seq[[]byte] {
	member, quote := []byte(`"`+name+`"`), []byte(`"`)
	return func(yield func([]byte) bool) {
		for rest := answer; ; {
			_, after, found := bytes.Cut(rest, member)
			if !found {
				return
			}
			_, after, _ = bytes.Cut(after, quote)
			var value []byte
			value, rest, _ = bytes.Cut(after, quote)
			if !yield(value) {
				return
			}
		}
	}
}
