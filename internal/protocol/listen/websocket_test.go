package listen

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/polylog-mq/polylog/internal/lib/mismatch"
)

// lentConn is a Conn whose socket the test uses.
type lentConn struct{ ended <-chan struct{} }

func (c lentConn) Serve(ended func()) {
	<-c.ended
	ended()
}

func (lentConn) Drain()     {}
func (lentConn) Shed(error) {}
func (lentConn) Abort()     {}

// serveWebSocket serves one client at a time, of a protocol whose frames end with NUL.
func serveWebSocket(t *testing.T) (address string, accepted <-chan *WebSocketConn) {
	return serveWebSocketOf(t, nulFrameLength)
}

func nulFrameLength(b []byte) int { return bytes.IndexByte(b, 0) + 1 }

func serveWebSocketOf(t *testing.T, frameLength func([]byte) int) (address string, accepted <-chan *WebSocketConn) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	log, conns := slog.New(slog.DiscardHandler), make(chan *WebSocketConn, 1)
	g := New(NewRoom(1), log, func(nc net.Conn) lentConn {
		context.AfterFunc(t.Context(), func() { nc.Close() })
		conns <- nc.(*WebSocketConn)
		return lentConn{t.Context().Done()}
	})
	w := WebSocket{
		Paths: []string{"/ws"}, Subprotocols: []string{"test"}, LocalHosts: []string{"dev"}, Screen: mismatch.NewScreen(mismatch.WebSocket, log),
		FrameLength: frameLength, RefusesText: frameLength == nil,
	}
	go g.Serve(w.Listener(l))
	t.Cleanup(func() { l.Close(); g.Shutdown(t.Context()) })
	return l.Addr().String(), conns
}

// requestUpgrade returns the answer's status, or 0 if there is none.
func requestUpgrade(t *testing.T, address, path, headers string) (net.Conn, int) {
	nc, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { nc.Close() })
	io.WriteString(nc, "GET "+path+" HTTP/1.1\nConnection: Upgrade\nUpgrade: websocket\nSec-WebSocket-Version: 13\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\n"+headers+"\n\n")
	r, err := http.ReadResponse(bufio.NewReader(nc), nil)
	if err != nil {
		return nc, 0
	}
	r.Body.Close()
	return nc, r.StatusCode
}

func TestWebSocketLocalClients(t *testing.T) {
	for headers, local := range map[string]bool{
		"Host: localhost:1": true,
		"Host: dev:1":       true,
		"Host: localhost:1\nOrigin: http://localhost:1": true,
		"Host: localhost:1\nOrigin: http://localhost:2": false,
		"Host: localhost:1\nOrigin: null":               false,
		"Host: a.example:1\nOrigin: http://a.example:1": false,
		"Host: localhost:1\nX-Forwarded-For: 192.0.2.1": false,
	} {
		address, accepted := serveWebSocket(t)
		if _, status := requestUpgrade(t, address, "/ws?a=b", headers); status != http.StatusSwitchingProtocols {
			t.Fatalf("%q: status %d", headers, status)
		}
		if who := (<-accepted).Caller(); who.Loopback != local || (who.NotLocal == "") != local || who.Host != "127.0.0.1" {
			t.Errorf("%q: %+v", headers, who)
		}
		if _, status := requestUpgrade(t, address, "/ws", headers); status != 0 {
			t.Errorf("a client beyond the limit gets the status %d", status)
		}
	}
}

func TestWebSocketRefusals(t *testing.T) {
	for _, c := range [][2]string{
		{"/", "A: b"},
		{"/ws", "Sec-WebSocket-Protocol: a, b"},
		{"/ws", "Cookie: " + strings.Repeat("x", maxUpgradeRequest)},
	} {
		address, _ := serveWebSocket(t)
		if _, status := requestUpgrade(t, address, c[0], c[1]); status == http.StatusSwitchingProtocols {
			t.Errorf("%.40q is accepted", c)
		}
	}
}

// A deadline may interrupt the reader after any byte: in a header, in a payload or in a ping.
func TestWebSocketReadsResumeAfterDeadlines(t *testing.T) {
	address, accepted := serveWebSocket(t)
	nc, _ := requestUpgrade(t, address, "/ws", "Host: localhost")
	c, got := <-accepted, ""
	c.SetWriteDeadline(time.Unix(1, 0)) // it must not fail the pong
	const mask = "    "                 // changes the case of letters
	for _, b := range []byte("\x01\x83" + mask + "ABC\x89\x81" + mask + "P\x80\x82" + mask + "DE\x82\x80" + mask) {
		nc.Write([]byte{b})
		c.SetReadDeadline(time.Now().Add(time.Millisecond))
		part, err := io.ReadAll(c)
		got += string(part)
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatal(err)
		}
	}
	io.WriteString(nc, "\x82\x81"+mask+"F\x88\x80"+mask)
	c.SetReadDeadline(time.Time{})
	if rest, err := io.ReadAll(c); got+string(rest) != "abcdef" || err != nil {
		t.Errorf("read %q and %q, %v", got, rest, err)
	}
	if answers, _ := io.ReadAll(nc); string(answers) != "\x8a\x01p\x88\x00" {
		t.Errorf("the answers are %q", answers)
	}
}

// The protocol gets the input before an invalid frame and none after it, and the client learns why it is closed.
func TestWebSocketCloseStatus(t *testing.T) {
	const mask = "\x00\x00\x00\x00"
	const first, text = "\x82\x81" + mask + "a", "\x81\x81" + mask + "b"
	for _, c := range []struct {
		name        string
		frameLength func([]byte) int
		input, read string
		status      websocket.StatusCode
	}{
		{"unmasked message", nulFrameLength, "\x82\x01b", "a", websocket.StatusProtocolError},
		{"unmasked ping", nil, "\x89\x00", "a", websocket.StatusProtocolError},
		{"unmasked fragment", nil, "\x02\x80" + mask + "\x80\x01b", "a", websocket.StatusProtocolError},
		{"text in a binary protocol", nil, text, "a", websocket.StatusUnsupportedData},
		{"text in a text protocol", nulFrameLength, text, "aba", websocket.StatusNormalClosure},
	} {
		address, accepted := serveWebSocketOf(t, c.frameLength)
		nc, _ := requestUpgrade(t, address, "/ws", "Host: localhost")
		io.WriteString(nc, first+c.input+first)
		nc.(*net.TCPConn).CloseWrite()
		server := <-accepted
		read, _ := io.ReadAll(server)
		server.CloseWrite()
		var frame [4]byte
		_, err := io.ReadFull(nc, frame[:])
		status := websocket.StatusCode(binary.BigEndian.Uint16(frame[2:]))
		if err != nil || string(read) != c.read || frame[0] != 0x88 || status != c.status {
			t.Errorf("%s: the protocol read %q, and the client %q (%v), %v", c.name, read, frame, status, err)
		}
	}
}

func TestWebSocketSendsEachFrameAsOneMessage(t *testing.T) {
	address, accepted := serveWebSocket(t)
	ws, _, err := websocket.Dial(t.Context(), "ws://"+address+"/ws", nil) //nolint:bodyclose // the library closes it
	if err != nil {
		t.Fatal(err)
	}
	ws.SetReadLimit(-1)
	frames := []string{"a\x00", strings.Repeat("é", 200_000) + "\x00", strings.Repeat("b", 200_000) + "\xff\x00", "c\x00"}
	all := strings.Join(frames, "")
	go func() {
		c, b := <-accepted, make([]byte, len(all))
		_, err := io.ReadFull(c, b)
		var n int
		for ; len(b) > 0 && err == nil; b = b[n:] {
			n, err = c.WriteSome(b, 99_999)
		}
		c.CloseWrite()
	}()
	ws.Write(t.Context(), websocket.MessageBinary, []byte(all))
	for i, want := range frames {
		if kind, got, err := ws.Read(t.Context()); err != nil || string(got) != want || (kind == websocket.MessageBinary) != (i == 2) {
			t.Fatalf("message %d: %v, %d bytes, %v", i, kind, len(got), err)
		}
	}
	if _, _, err := ws.Read(t.Context()); websocket.CloseStatus(err) != websocket.StatusNormalClosure {
		t.Error(err)
	}
}
