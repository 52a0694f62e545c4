package guardtest

import (
	"cmp"
	"io"
	"net"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

// protocol describes how the tests talk to one listener.
type protocol struct {
	name string
	// listener is the name of the protocol's listener, if that differs from its name.
	listener string
	// auditedAs is the protocol's name in the audit log, if that differs from its name.
	auditedAs string
	// operations returns all served operations, with requests from the given user.
	operations func(n *node, user string) []operation
	// logIn prepares a new connection; nil if each request carries its credentials.
	logIn func(n *node, c net.Conn, user string)
	// answer reads the answer to a request, as text; "" if the server hangs up instead.
	answer func(c net.Conn, request []byte) string
	// refusal matches the protocol's own answer to a missing permission.
	refusal *regexp.Regexp
	// protocol.open matches the operations that need no permission, or that return a filtered
	// result without one.
	open *regexp.Regexp
	// extraByteCost is added to byteCost for this protocol's requests.
	extraByteCost int
}

var protocols = []*protocol{
	&kafkaProtocol, &amqpProtocol, &amqp10Protocol, &stompProtocol, &mqttProtocol, &redisProtocol,
	&awsProtocol, &httpProtocol, &registryProtocol, &sqlProtocol, &connectProtocol,
}

// operation is one row of a protocol's table.
type operation struct {
	name string // as in the audit log, optionally followed by a comma and a variant
	// plain is an ordinary request.
	plain []byte
	// operation.oversized holds requests with long texts, large numbers or long lists. Each key
	// describes its request.
	oversized map[string][]byte
	// operation.unfinished is the first few bytes of a request that announces a large size.
	unfinished []byte
}

func TestUserWithoutRights(t *testing.T) {
	t.Parallel()
	n := start(t)
	before := n.state()
	var refused []string
	for _, p := range protocols {
		all := p.operations(n, powerless)
		for _, op := range all {
			answer := n.ask(p, n.connect(p, powerless), op.plain)
			switch {
			case strings.Contains(answer, hidden):
				t.Errorf("%s %s shows what the user may not see: %.300q", p.name, op.name, answer)
			case p.open.MatchString(op.name):
			case !p.refusal.MatchString(answer):
				t.Errorf("%s %s is neither refused nor listed as open: %.300q", p.name, op.name, answer)
			default:
				name, _, _ := strings.Cut(op.name, ", ")
				refused = append(refused, `"event":"denied","protocol":"`+cmp.Or(p.auditedAs, p.name)+
					`","client":"127.0.0.1","user":"`+powerless+`","operation":"`+name+`"`)
			}
		}
		t.Logf("%s: %d operations", p.name, len(all))
	}
	if after := n.state(); after != before {
		t.Errorf("something has changed:\nbefore %s\nafter  %s", before, after)
	}
	log := n.auditLog()
	for _, line := range refused {
		if !strings.Contains(log, line) {
			t.Errorf("the audit log lacks %s", line)
		}
	}
}

const (
	// Oversized requests have lists of longList elements, or texts of longText bytes.
	longList = 4000
	longText = 30_000
	// A request may make the process allocate at most fixedCost bytes, plus byteCost bytes for
	// each byte sent. That includes garbage, and this test's copy of the response.
	fixedCost = 8 << 20
	byteCost  = 32
	// stalledCost is how many bytes an unfinished request may allocate, whatever size it
	// announces.
	stalledCost = 256 << 10
)

// TestOversizedRequests runs as an administrator, so that requests reach the handlers. It measures
// what the whole process allocates, so it must not run in parallel with other tests.
func TestOversizedRequests(t *testing.T) {
	for _, p := range protocols {
		t.Run(p.name, func(t *testing.T) {
			n, requests := start(t), 0
			for _, op := range p.operations(n, root) {
				// Keep this connection open: a stalled client must not block the remaining
				// requests.
				_, _ = n.connect(p, root).Write(op.unfinished)
				n.bounded(p, op.name+", unfinished", stalledCost, func(c *net.TCPConn) {
					_, _ = c.Write(op.unfinished)
					_ = c.CloseWrite() // once the server hangs up too, it has read everything
					_, _ = io.Copy(io.Discard, c)
					_ = c.Close()
				})
				for what, request := range op.oversized {
					n.bounded(p, op.name+", "+what, fixedCost+(byteCost+p.extraByteCost)*len(request), func(c *net.TCPConn) { n.ask(p, c, request) })
				}
				requests += 1 + len(op.oversized)
			}
			t.Logf("%d requests", requests)
		})
	}
}

// bounded calls send on a new connection, and fails if the process allocates more than limit
// bytes during the call. It takes the best of many tries, because the store also allocates now
// and then.
func (n *node) bounded(p *protocol, what string, limit int, send func(*net.TCPConn)) {
	n.t.Helper()
	var before, after runtime.MemStats
	for range 200 {
		n.restore()
		c := n.connect(p, root)
		runtime.ReadMemStats(&before)
		send(c)
		runtime.ReadMemStats(&after)
		if after.TotalAlloc-before.TotalAlloc <= uint64(limit) {
			return
		}
	}
	n.t.Fatalf("%s: %d KiB allocated, want at most %d", what, (after.TotalAlloc-before.TotalAlloc)>>10, limit>>10)
}
