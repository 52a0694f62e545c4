package stomp

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
	"github.com/polylog-mq/polylog/internal/testkit/stompclient"
	"github.com/polylog-mq/polylog/internal/testkit/testlog"
)

var rabbitMQ = flag.String("rabbitmq", "", "run TestDialogues against the STOMP port of an empty RabbitMQ, as host:port")

const maxMessage = 1 << 20

func start(tb testing.TB) (l *rabbit.Listener, address string) {
	b, log := brokertest.Running(tb), testlog.New(tb)
	l = New(rabbit.New(rabbit.Options{Broker: b, Access: b, Logger: log, MaxMessage: maxMessage}), Options{Logger: log})
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	go l.Serve(socket)
	tb.Cleanup(func() {
		socket.Close()
		l.Shutdown(tb.Context())
	})
	return l, socket.Addr().String()
}

// dialogues returns the lines of each dialogue, starting with its name.
func dialogues(tb testing.TB) (all [][]string) {
	text, err := os.ReadFile("testdata/dialogues.txt")
	if err != nil {
		tb.Fatal(err)
	}
	for _, d := range strings.Split(string(text), "\n= ")[1:] {
		all = append(all, strings.Split(strings.TrimSpace(d), "\n"))
	}
	return all
}

func TestDialogues(t *testing.T) {
	address := *rabbitMQ
	if address == "" {
		_, address = start(t)
	}
	for _, lines := range dialogues(t) {
		if name, _, differs := strings.Cut(lines[0], "; differs:"); !differs || *rabbitMQ == "" {
			t.Run(name, func(t *testing.T) { converse(t, address, lines[1:]) })
		}
	}
}

func converse(t *testing.T, address string, lines []string) {
	var c *stompclient.Client
	values, messages := map[string]string{}, 0
	for _, line := range lines {
		if c == nil && strings.HasPrefix(line, "> CONNECT") {
			c = stompclient.Dial(t, address)
		} else if c == nil {
			c = stompclient.Connect(t, address)
		}
		switch text := os.Expand(line[2:], func(name string) string { return values[name] }); line[0] {
		case '>':
			c.Send(text)
		case '!':
			head, body, _ := strings.Cut(text, "||")
			c.Ask(head+"|receipt:r||"+body, "RECEIPT|receipt-id:r")
		case '<':
			if f := c.Expect(text); f.Matches("MESSAGE") {
				messages++
				values[strconv.Itoa(messages)], values["reply"] = f.Header("message-id"), f.Header("reply-to")
			}
		default:
			if f, err := c.Next(); !errors.Is(err, io.EOF) {
				t.Fatalf("got %q, %v; want the end", f, err)
			}
			c = nil
		}
	}
}

// A pipe passes each write to one read, so the test decides where frames are cut.
func TestFramesInPieces(t *testing.T) {
	l, _ := start(t)
	c := stompclient.New(t, l.Pipe("", false))
	c.Ask("STOMP", "CONNECTED")
	c.Ask("SUBSCRIBE|destination:q|receipt:1", "RECEIPT")
	for _, x := range []struct{ head, body, piece int }{
		{0, 2, 1},
		{0, smallFrame, 1},
		{smallFrame, 0, 1},
		{smallFrame, 2, 1},
		{maxHead - 100, maxMessage, 9999},
	} {
		text, binary := strings.Repeat("ab", x.body/2), strings.Repeat("\x00\n", x.body/2)
		for rest, body := range map[string]string{"\r\n" + text: text, fmt.Sprintf("content-length:%d\r\n\r\n%s", x.body, binary): binary} {
			for to, answer := range map[string]string{"q": "MESSAGE||" + body, "/bad/q": "ERROR|message:Unknown destination"} {
				for piece := range slices.Chunk(fmt.Appendf(nil, "\r\nSEND\r\ndestination:%s\r\npad:%*s\r\n%s\x00", to, x.head, "", rest), x.piece) {
					c.Write(piece)
				}
				c.Expect(answer)
			}
		}
	}
}

func TestLimits(t *testing.T) {
	_, address := start(t)
	const send = "SEND|destination:/topic/t"
	long, begins := strings.Repeat("x", field.MaxName+1), []string{}
	for i := range maxTransactions + 1 {
		begins = append(begins, "BEGIN|transaction:"+strconv.Itoa(i))
	}
	for reason, frames := range map[string][]string{
		"larger than":       {send + "||" + strings.Repeat("x", maxMessage+1)},
		"no NUL":            {send + "|content-length:500000||" + strings.Repeat("x", 500_001)},
		"65536 bytes":       {send + "|a:" + strings.Repeat("x", maxHead)},
		"body of a SEND":    {"BEGIN||" + strings.Repeat("x", maxHead)},
		"256 headers":       {send + strings.Repeat("|a:b", maxHeaders)},
		"routing key":       {send + long},
		"header's name":     {send + "|" + long + ":b"},
		"'type'":            {send + "|type:" + long},
		"'id'":              {"SUBSCRIBE|destination:q|id:" + long},
		"open transactions": begins,
		"commit more often": append(begins[:1:1], slices.Repeat([]string{send + "|transaction:0|receipt:" + long}, maxDeferred/len(long))...),
	} {
		c := stompclient.Connect(t, address)
		c.Send(frames...)
		c.Expect("ERROR||*" + reason + "*")
	}
	stompclient.Dial(t, address).Ask("CONNECT|a:"+strings.Repeat("x", maxConnect), "ERROR||*8192 bytes*")
}

func TestHeartbeats(t *testing.T) {
	t.Parallel()
	_, address := start(t)
	// Two clients, because after a stall the silent one is disconnected before its first heartbeat.
	silent, listening := stompclient.Dial(t, address), stompclient.Dial(t, address)
	silent.Send("CONNECT|heart-beat:1,1")
	listening.Send("CONNECT|heart-beat:0,1")
	for got, b := []byte(nil), make([]byte, 1); !bytes.HasSuffix(got, []byte(frameEnd+"\n")); got = append(got, b[0]) {
		if _, err := io.ReadFull(listening, b); err != nil {
			t.Fatalf("no heartbeat after %q: %v", got, err)
		}
	}
	if got, err := io.ReadAll(silent); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a silent client stays connected, and got %q", got)
	}
}

// In the mode auto a message leaves its queue when it is dispatched, so a client that leaves must get those in transit.
func TestLeavingLosesNoMessage(t *testing.T) {
	const total = 20_000
	_, address := start(t)
	for _, leave := range []string{"UNSUBSCRIBE|id:1", "DISCONNECT"} {
		c := stompclient.Connect(t, address)
		for i := range total {
			c.Send(fmt.Sprintf("SEND|destination:q|receipt:%d||%[1]d", i))
		}
		for i := range total {
			c.Expect("RECEIPT|receipt-id:" + strconv.Itoa(i))
		}
		for next := 0; next < total; c.Close() {
			c = stompclient.Connect(t, address)
			f := c.Ask("SUBSCRIBE|destination:q|id:1", "MESSAGE")
			for c.Send(leave + "|receipt:1"); !f.Matches("RECEIPT"); f = c.Expect("!ERROR") {
				if f.Body != strconv.Itoa(next) {
					t.Fatalf("%s: message %s instead of %d", leave, f.Body, next)
				}
				next++
			}
		}
	}
}

// Whatever another protocol has put into a header or a body, a client and FrameLength see one frame.
func FuzzOutput(f *testing.F) {
	f.Add("content-length", "0", "\x00\n\n")
	f.Add("a\n\n", "b:\\\r", "")
	f.Add("a", "\x00ERROR", "")
	f.Fuzz(func(t *testing.T, name, value, body string) {
		p := field.Properties{Flags: field.HasHeaders, Headers: field.Table(nil).AppendString(name[:min(len(name), field.MaxName)], value)}
		b := appendBody(new(connection).appendProperties([]byte("MESSAGE\n"), p.AppendTo(nil)), body)
		var h head
		n, err := h.parse(b)
		got := h.headers
		if err != nil || h.length != len(body) || string(b[n:]) != body+frameEnd || len(got) > 1 && string(got[0].value) != value {
			t.Fatalf("%q: %v", b, err)
		}
		if n := FrameLength(appendReceipt(b, []byte("1"))); n != len(b) {
			t.Fatalf("%q has the length %d", b, n)
		}
	})
}

// No input may crash the server, or keep a connection from ending.
func FuzzConnection(f *testing.F) {
	for _, lines := range dialogues(f) {
		var input []byte
		for _, line := range lines[1:] {
			if line[0] == '>' || line[0] == '!' {
				input = append(input, stompclient.Encode(line[2:])...)
			}
		}
		f.Add(input)
	}
	_, address := start(f)
	f.Fuzz(func(t *testing.T, input []byte) {
		c := stompclient.Connect(t, address)
		c.Write(input)
		c.Conn.(*net.TCPConn).CloseWrite()
		if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatal(err)
		}
	})
}
