package sim

import (
	"bytes"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/protocol/redis"
	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
)

// This file connects clients to a node's real Redis server. Each connection is a coroutine of the process, so the
// server must block only through clock.Parker. Blocking reads, subscriptions and WATCH do not.

// startRedis creates the process's Redis server, at the moment at which package server does.
func (p *process) startRedis() {
	p.redis = redis.New(redis.Options{Broker: p.broker, Access: p.broker, Clock: p.parkingClock(), Tasks: tasks{p}, Logger: p.logger})
}

// redisConn is the server's end of a connection.
type redisConn struct {
	p       *process
	in, out []byte
	// replies has those that the server has completed, and answered receives them once there are as many as expected.
	replies  []reply
	expected int
	answered func([]reply)
	// hungUp is set once the client's disconnect has arrived, and ended once the server has finished the connection.
	hungUp, ended bool
}

// dialRedis opens a connection to the process.
func (p *process) dialRedis() *redisConn {
	c := &redisConn{p: p}
	p.spawn(func() {
		p.redis.ServeConn(c)
		c.ended = true
	})
	return c
}

// over reports whether the server can no longer run a command of the connection.
func (c *redisConn) over() bool { return c.ended || c.p.over() }

// Read implements net.Conn.
func (c *redisConn) Read(b []byte) (int, error) {
	c.p.parkingClock().Park(func() bool { return len(c.in) > 0 || c.hungUp })
	if len(c.in) == 0 {
		return 0, io.EOF
	}
	n := copy(b, c.in)
	c.in = c.in[n:]
	return n, nil
}

// Write implements net.Conn.
func (c *redisConn) Write(b []byte) (int, error) {
	c.out = append(c.out, b...)
	for r, rest, ok := parseReply(c.out); ok; r, rest, ok = parseReply(rest) {
		c.out, c.replies = rest, append(c.replies, r)
		if len(c.replies) == c.expected {
			c.answered(c.replies)
		}
	}
	return len(b), nil
}

// HungUp answers listen.HungUp.
func (c *redisConn) HungUp() bool { return c.hungUp }

// Close implements net.Conn. The client notices by its timeout.
func (*redisConn) Close() error { return nil }

// LocalAddr implements net.Conn.
func (*redisConn) LocalAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 6379} }

// RemoteAddr implements net.Conn. A client on loopback needs no login.
func (c *redisConn) RemoteAddr() net.Addr { return c.LocalAddr() }

// SetDeadline implements net.Conn. The server's deadlines are in real time, so they are ignored.
func (*redisConn) SetDeadline(time.Time) error { return nil }

// SetReadDeadline implements net.Conn.
func (*redisConn) SetReadDeadline(time.Time) error { return nil }

// SetWriteDeadline implements net.Conn.
func (*redisConn) SetWriteDeadline(time.Time) error { return nil }

// reply is a value of RESP2. kind is its first byte, and 0 in the zero value, which stands for no reply.
type reply struct {
	kind  byte
	text  string
	items []reply
}

// parseReply returns the first reply in b, and false if that is incomplete.
func parseReply(b []byte) (r reply, rest []byte, ok bool) {
	line, rest, ok := bytes.Cut(b, []byte("\r\n"))
	if !ok {
		return r, nil, false
	}
	r.kind = line[0]
	switch n, _ := strconv.Atoi(string(line[1:])); {
	case r.kind == '*':
		r.items = make([]reply, max(n, 0))
		for i := 0; i < n && ok; i++ {
			r.items[i], rest, ok = parseReply(rest)
		}
	case r.kind != '$':
		r.text = string(line[1:])
	case n < 0:
	case len(rest) < n+2:
		ok = false
	default:
		r.text, rest = string(rest[:n]), rest[n+2:]
	}
	return r, rest, ok
}

// succeeded reports whether a reply has arrived and contains no error.
func (r reply) succeeded() bool {
	return r.kind != 0 && r.kind != '-' && !slices.ContainsFunc(r.items, func(r reply) bool { return !r.succeeded() })
}

// outcome describes a reply for the trace.
func (r reply) outcome() string {
	switch i := slices.IndexFunc(r.items, func(r reply) bool { return !r.succeeded() }); {
	case i >= 0:
		return "command " + strconv.Itoa(i+1) + ": " + r.items[i].text
	case r.kind == 0:
		return "no reply"
	case r.kind == '-':
		return r.text
	}
	return "ok"
}

// number returns a reply's number, or 0 for a missing key.
func (r reply) number() int {
	n, _ := strconv.Atoi(r.text)
	return n
}

// numbers returns the value of each entry's only field in a reply of XRANGE, or the members in a reply with scores.
func (r reply) numbers() (all []int) {
	for i, item := range r.items {
		if item.kind == '*' {
			all = append(all, item.items[1].items[1].number())
		} else if i%2 == 0 {
			all = append(all, item.number())
		}
	}
	return all
}

// redisClient has one request in flight at a time. It moves to a random node after a failure, and now and then without one.
type redisClient struct {
	w *world
	// conn is nil while the client is disconnected.
	conn *redisConn
}

// send sends the commands that compose returns for the connection, each with spaces between its arguments. It passes
// done the replies, or one zero value after a timeout or a crash. compose is not called if the request reaches no server.
func (c *redisClient) send(compose func(*redisConn) []string, done func([]reply)) {
	w, waiting := c.w, true
	if c.conn != nil && (c.conn.over() || w.clients.IntN(20) == 0) {
		c.hangUp()
	}
	n := w.servingNode()
	if c.conn != nil {
		n = c.conn.p.n
	}
	end := func(replies []reply) {
		waiting = false
		if !(reply{kind: '*', items: replies}).succeeded() {
			c.hangUp()
		}
		done(replies)
	}
	lost := func() { end(make([]reply, 1)) }
	timeout := []time.Duration{400 * time.Millisecond, 3 * time.Second, 10 * time.Second}[w.clients.IntN(3)]
	if w.healed {
		timeout = 10 * time.Second
	}
	w.ask(n, timeout, func(_ *broker.Broker, reply func(func())) {
		if !waiting || n.redis == nil {
			reply(lost)
			return
		}
		if c.conn == nil || c.conn.over() {
			c.conn = n.dialRedis()
			w.multi.conns = append(slices.DeleteFunc(w.multi.conns, (*redisConn).over), c.conn)
		}
		c.conn.request(compose(c.conn), reply, end)
	}, lost)
}

// request gives the server commands, and passes their replies to done by way of deliver.
func (c *redisConn) request(commands []string, deliver func(func()), done func([]reply)) {
	var out resp.Writer
	for _, command := range commands {
		args := strings.Fields(command)
		out.Array(len(args))
		for _, arg := range args {
			out.String(arg)
		}
	}
	c.in, c.replies, c.expected = out.B, nil, len(commands)
	c.answered = func(replies []reply) { deliver(func() { done(replies) }) }
}

// transact is send for a transaction. done receives the reply of EXEC.
func (c *redisClient) transact(compose func(*redisConn) []string, done func(reply)) {
	c.send(func(conn *redisConn) []string {
		return slices.Concat([]string{"MULTI"}, compose(conn), []string{"EXEC"})
	}, func(replies []reply) { done(replies[len(replies)-1]) })
}

// read repeats commands until all of them succeed.
func (c *redisClient) read(commands []string, done func([]reply)) {
	c.send(func(*redisConn) []string { return commands }, func(replies []reply) {
		if all := (reply{kind: '*', items: replies}); !all.succeeded() {
			c.w.note("%s and others: %s", commands[0], all.outcome())
			c.w.after(around(c.w.clients, 50*time.Millisecond), func() { c.read(commands, done) })
			return
		}
		done(replies)
	})
}

func (c *redisClient) hangUp() {
	if conn := c.conn; conn != nil {
		conn.p.later(clientLatency, func() { conn.hungUp = true })
		c.conn = nil
	}
}
