package stompclient

import (
	"bufio"
	"io"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// patience bounds the life of a connection.
const patience = 2 * time.Minute

// Encode returns frames as they are sent.
func Encode(frames ...string) (b []byte) {
	for _, f := range frames {
		head, body, _ := strings.Cut(f, "||")
		b = append(b, strings.ReplaceAll(head, "|", "\n")+"\n\n"+body+"\x00"...)
	}
	return b
}

// Frame is a frame from the server. Its first line is the command.
type Frame struct {
	Lines []string
	Body  string
}

// Header returns the first value of a header, or "".
func (f Frame) Header(name string) string {
	for _, line := range f.Lines {
		if value, ok := strings.CutPrefix(line, name+":"); ok {
			return value
		}
	}
	return ""
}

// Matches reports whether the frame has a pattern's lines, none of those that start with !, and its body
// if it gives one. An asterisk stands for any text.
func (f Frame) Matches(pattern string) bool {
	matcher := func(text string) func(string) bool {
		if !strings.Contains(text, "*") {
			return func(s string) bool { return s == text }
		}
		return regexp.MustCompile("(?s)^" + strings.ReplaceAll(regexp.QuoteMeta(text), `\*`, ".*") + "$").MatchString
	}
	head, body, hasBody := strings.Cut(pattern, "||")
	for line := range strings.SplitSeq(head, "|") {
		if line, absent := strings.CutPrefix(line, "!"); slices.ContainsFunc(f.Lines, matcher(line)) == absent {
			return false
		}
	}
	return !hasBody || matcher(body)(f.Body)
}

// Client is a connection that is closed when the test ends.
type Client struct {
	net.Conn
	t  testing.TB
	in *bufio.Reader
}

// New returns a client on an open socket.
func New(t testing.TB, nc net.Conn) *Client {
	t.Cleanup(func() { _ = nc.Close() })
	_ = nc.SetDeadline(time.Now().Add(patience))
	return &Client{nc, t, bufio.NewReader(nc)}
}

// Dial returns a client that has sent nothing.
func Dial(t testing.TB, address string) *Client {
	t.Helper()
	nc, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	return New(t, nc)
}

// Connect returns a client of version 1.2 that is logged in as guest.
func Connect(t testing.TB, address string) *Client {
	t.Helper()
	c := Dial(t, address)
	c.Ask("CONNECT|accept-version:1.2", "CONNECTED")
	return c
}

// Send writes frames. A failure shows when the client reads.
func (c *Client) Send(frames ...string) { _, _ = c.Write(Encode(frames...)) }

// Next returns the next frame.
func (c *Client) Next() (f Frame, err error) {
	for {
		line, err := c.in.ReadString('\n')
		if err != nil {
			return f, err
		}
		if line != "\n" {
			f.Lines = append(f.Lines, line[:len(line)-1])
		} else if f.Lines != nil {
			break
		}
	}
	length, _ := strconv.Atoi(f.Header("content-length")) // 0 without the header
	body := make([]byte, length)
	if _, err := io.ReadFull(c.in, body); err != nil {
		return f, err
	}
	rest, err := c.in.ReadString(0)
	f.Body = string(body) + strings.TrimSuffix(rest, "\x00")
	return f, err
}

// Expect fails the test unless the next frame matches.
func (c *Client) Expect(pattern string) Frame {
	c.t.Helper()
	f, err := c.Next()
	if err != nil || !f.Matches(pattern) {
		c.t.Fatalf("got %.300q, %v; want %.300s", f, err, pattern)
	}
	return f
}

// Ask is Send and Expect.
func (c *Client) Ask(frame, pattern string) Frame {
	c.t.Helper()
	c.Send(frame)
	return c.Expect(pattern)
}
