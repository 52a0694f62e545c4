package stomp

import (
	"bytes"
	"cmp"
	"errors"
	"log/slog"
	"math"
	"math/bits"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/mismatch"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
)

// Options configures a listener.
type Options struct {
	Logger *slog.Logger
	// LoginFrom selects the certificate field that names the user; default rabbit.FromNothing.
	LoginFrom rabbit.LoginFrom
	// Server is reported to clients, as NAME/VERSION.
	Server string
}

const protocolName = "stomp"

// New returns a listener that has no socket yet.
func New(shared *rabbit.Server, opts Options) *rabbit.Listener {
	l := shared.NewListener(opts.Logger.With("protocol", protocolName), opts.LoginFrom, func(client *rabbit.Client) rabbit.Protocol {
		return &connection{Client: client, server: opts.Server}
	})
	l.RefuseOthers(mismatch.STOMP)
	return l
}

// connection translates the frames of one client.
type connection struct {
	*rabbit.Client
	// These do not change after CONNECT, so any goroutine may read them.
	server, version, session string
	heartbeat                time.Duration // the client's

	head    head // of the current frame
	sending sending
	left    bool // DISCONNECT was handled

	publisher *channel
	receipts  receipts
	declared  map[string]bool // the queues of /queue/ destinations

	subscriptions map[string]*subscription // by tag
	bySerial      map[uint64]*subscription
	lastSerial    uint64
	transactions  map[string]*transaction
	deferred      int // see maxDeferred

	// numbered is the highest number that a channel has had, and freeNumbers are those without a channel.
	numbered    uint16
	freeNumbers []uint16

	// The outbox's lock guards these buffers.
	presenter message.Converter
	text      []byte
}

// Traits implements rabbit.Protocol.
func (c *connection) Traits() rabbit.Traits {
	return rabbit.Traits{Name: protocolName, Label: protocolName, Title: "STOMP " + c.version}
}

// Describe implements rabbit.Protocol.
func (c *connection) Describe(info *rabbit.ConnectionInfo) {
	info.Heartbeat = uint16(min(c.heartbeat/time.Second, math.MaxUint16))
}

// Blocked implements rabbit.Protocol. STOMP has no frame for it.
func (*connection) Blocked(string) {}

// Feed implements rabbit.Protocol.
func (c *connection) Feed(b []byte) (n, need int, err error) {
	for !c.left && c.Phase() != rabbit.Closing {
		size := c.step(b[n:])
		if size == 0 {
			return n, 1 << bits.Len(uint(len(b)-n)), nil // a full buffer doubles
		}
		n += size
	}
	return len(b), 0, rabbit.ErrClosed
}

// FeedNonBlocking implements rabbit.Protocol, for small messages, acknowledgements and heartbeats.
func (c *connection) FeedNonBlocking(b []byte) int {
	if c.sending.incomplete {
		return 0
	}
	return c.step(b)
}

// errWouldBlock leaves a frame, which has had no effect, to the connection's own goroutine.
var errWouldBlock = errors.New("the frame may block")

// step handles the next frame, heartbeats or part of a body, and returns their size, or 0 if it must wait.
func (c *connection) step(b []byte) int {
	if c.sending.incomplete {
		n, err := c.continueSend(b)
		if err != nil {
			c.refuse("SEND", c.sending.receipt, err)
			return len(b)
		}
		return n
	}
	if n := len(b) - len(bytes.TrimLeft(b, "\r\n\x00")); n > 0 || len(b) == 0 {
		return n
	}
	h := &c.head
	defer h.reset()
	n, err := c.frame(b)
	if errors.Is(err, errWouldBlock) {
		return 0
	}
	if err != nil {
		c.refuseFrame(h, err)
	}
	return n
}

func (c *connection) refuseFrame(h *head, err error) {
	command, receipt := string(h.command), bytes.Clone(h.get("receipt"))
	if !slices.Contains(commands, command) {
		command = "frame" // the line could hold a password, and is logged
	}
	if e := errorOf(err); !e.fatal && c.transactions[string(h.get("transaction"))] != nil {
		err = fatal(e.message, "%s", e.detail) // COMMIT must not apply the rest
	}
	c.Defer(func() { c.refuse(command, receipt, err) })
}

// frame handles the frame at the start of b if it is complete, or starts a large SEND.
func (c *connection) frame(b []byte) (n int, err error) {
	h, limit, running := &c.head, maxConnect, c.Phase() == rabbit.Running
	if running {
		limit = maxHead
	}
	bounded, end := b[:min(len(b), limit)], -1
	n, err = h.parse(bounded)
	sends := n > 0 && running && h.is("SEND")
	if sends {
		bounded, err = b, cmp.Or(err, c.CheckSize(h.length))
	}
	if n > 0 && err == nil {
		end, err = bodyEnd(bounded[n:], h.length)
	}
	switch {
	case err != nil:
		return len(b), err
	case end >= 0 && sends:
		return n + end + 1, c.send(h, b[n:n+end])
	case end >= 0:
		return n + end + 1, c.handle(h)
	case sends && len(b) >= smallFrame && !c.Polled():
		return n, c.startSend(h)
	case len(b) >= limit:
		return len(b), malformed("a frame may have at most %d bytes, not counting the body of a SEND", limit)
	}
	return 0, nil
}

var commands = []string{"CONNECT", "STOMP", "SEND", "SUBSCRIBE", "UNSUBSCRIBE", "ACK", "NACK", "BEGIN", "COMMIT", "ABORT", "DISCONNECT"}

// handle handles any frame but the SEND of an open connection.
func (c *connection) handle(h *head) (err error) {
	acknowledges := h.is("ACK") || h.is("NACK")
	switch {
	case c.Phase() != rabbit.Running:
		return c.connect(h)
	case acknowledges && h.get("receipt") == nil:
		return c.acknowledge(h)
	case c.Polled():
		return errWouldBlock
	}
	if err := c.catchUp(); err != nil {
		return err
	}
	switch string(h.command) {
	case "ACK", "NACK":
		return c.acknowledge(h)
	case "SUBSCRIBE":
		return c.subscribe(h)
	case "UNSUBSCRIBE":
		err = c.unsubscribe(h)
	case "BEGIN":
		err = c.begin(h)
	case "COMMIT", "ABORT":
		err = c.endTransaction(h)
	case "DISCONNECT":
		c.leave()
	case "CONNECT", "STOMP":
		err = fatal("Illegal command", "the client is already connected")
	default:
		err = invalid("Bad command", "there is no command %.40q", h.command)
	}
	if err == nil {
		c.sendReceipt(h.get("receipt"))
	}
	return err
}

func (c *connection) leave() {
	for _, s := range c.subscriptions {
		if s.auto {
			s.ch.Cancel(s.tag) // as in unsubscribe
		}
	}
	c.Leave()
	c.left = true
}

// channel is the rabbit.ChannelProtocol of all the connection's channels.
type channel struct {
	*rabbit.Channel
	conn         *connection
	number       uint16
	subscription *subscription // nil if the channel publishes
}

func (c *connection) openChannel(s *subscription) (ch *channel, err error) {
	ch = &channel{conn: c, subscription: s}
	if n := len(c.freeNumbers); n > 0 {
		ch.number, c.freeNumbers = c.freeNumbers[n-1], c.freeNumbers[:n-1]
	} else {
		c.numbered++
		ch.number = c.numbered
	}
	ch.Channel, err = c.OpenChannel(ch.number, ch)
	return ch, err
}

func (ch *channel) close() {
	ch.Close()
	ch.conn.freeNumbers = append(ch.conn.freeNumbers, ch.number)
}

// Fail implements rabbit.ChannelProtocol.
func (ch *channel) Fail(during rabbit.Activity, err error) {
	if during == rabbit.Publishing {
		ch.conn.close("SEND", nil, err)
	} else {
		ch.conn.close("MESSAGE", nil, err)
	}
}
