package hostile

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/test/harness"
)

var slowClients = flag.Int("slow-clients", 2000, "how many slow senders, and how many slow readers, each protocol gets")

const (
	// containerBytes is the memory limit that the server must stay below.
	containerBytes = 512 << 20
	// lastingGrowth bounds the bytes that the server may keep once the slow clients have left.
	lastingGrowth = 64 << 20
	// largeBytes is the size of a large message.
	largeBytes = 900_000
	// giveUpTime ends a test whose server makes no progress.
	giveUpTime = 5 * time.Minute
)

// TestSlowClients gives every listener thousands of clients that never finish a large request,
// and then thousands that never read a large answer. The server has the settings of a 512 MB
// container. Well-behaved clients of all protocols are served throughout.
func TestSlowClients(t *testing.T) { //nolint:tparallel // it sets the environment
	t.Setenv("GOMEMLIMIT", "460MiB")
	t.Setenv("GOGC", "")
	for _, name := range listeners(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			connect := protocols[name]
			if connect == nil {
				t.Fatalf("the server has a listener for %s: add it to protocols", name)
			}
			s := harness.Start(t, "--memory-refuse-above", "307MiB", "--memory-cache", "64MiB",
				"--http-max-connections", "10000", "--connect-listen", "127.0.0.1:0",
				harness.WithMQTT, harness.WithSTOMP)
			ctx, cancel := context.WithTimeout(t.Context(), giveUpTime)
			defer cancel()
			f := &flood{t: t, server: s, address: s.Address(name), clients: map[string]protocol{}}
			for name, connect := range protocols {
				f.clients[name] = connect(ctx, t, s)
			}
			p := f.clients[name]
			senders, readers := p.unfinishedRequest(), p.largeAnswer()
			before, growth := f.serve(ctx).UsedBytes, int64(lastingGrowth)
			if name == "mqtt" { // each of its slow clients also writes a session, and each reader a queue
				growth += lastingGrowth / 2
			}
			f.run(ctx, senders, p, func(m nodeMemory) budgetHalf { return m.Requests })
			f.run(ctx, readers, p, func(m nodeMemory) budgetHalf { return m.Answers })
			after := f.serveUntil(ctx, "memory is back to normal", func(m nodeMemory) bool {
				return m.Requests.ReservedBytes+m.Answers.ReservedBytes == 0 && m.UsedBytes < before+growth
			})
			peak := peakMemory(t, s)
			t.Logf("%d MiB before, %d at the peak, %d afterwards; %d rounds served", before>>20, peak>>20, after.UsedBytes>>20, f.rounds)
			if peak > containerBytes || strings.Contains(s.Log(), "memory use is above the limit") {
				t.Errorf("the server took up to %d MiB, or refused messages", peak>>20)
			}
			s.Stop()
		})
	}
}

// listeners returns the protocols that the server can listen for.
func listeners(t *testing.T) (names []string) {
	t.Helper()
	help, _, _ := harness.Start(t).CLI("", "config", "print", "--help")
	for _, m := range regexp.MustCompile(`--([a-z0-9]+)-listen\b`).FindAllStringSubmatch(help, -1) {
		// The cluster's listener admits only members.
		if m[1] != "cluster" && !slices.Contains(names, m[1]) {
			names = append(names, m[1])
		}
	}
	if len(names) < len(protocols) {
		t.Fatalf("found only the listeners %v in:\n%s", names, help)
	}
	return names
}

// nodeMemory is a part of the answer to GET /v1/node.
type nodeMemory struct {
	UsedBytes         int64
	Requests, Answers budgetHalf
}

type budgetHalf struct{ ReservedBytes, Waiting, Disconnects int64 }

// flood holds the state of the slow-client test for one server.
type flood struct {
	t       *testing.T
	server  *harness.Server
	address string
	clients map[string]protocol
	rounds  int
}

// severalUsers is a protocol with a limit for each user, which the slow clients must not reach.
type severalUsers interface {
	// asUser returns a slow client's script with the login of that client's user.
	asUser(script []byte, client int) []byte
}

// run opens the slow connections, each of which sends the given bytes and then does nothing. It
// closes them once the server has disconnected some of them and has completed a large round
// trip for the client p.
func (f *flood) run(ctx context.Context, script []byte, p protocol, half func(nodeMemory) budgetHalf) {
	f.t.Helper()
	var clients sync.WaitGroup
	defer clients.Wait()
	slow, stop := context.WithCancel(ctx)
	defer stop()
	// Count from before the first connection: the server may disconnect every client that it has
	// admitted while the others still connect.
	disconnected := half(f.serve(ctx)).Disconnects
	for i := range *slowClients {
		nc, err := (&net.Dialer{Control: smallBuffers}).DialContext(ctx, "tcp", f.address)
		if err != nil {
			f.t.Fatalf("slow client %d: %v", i, err)
		}
		context.AfterFunc(slow, func() {
			_ = nc.(*net.TCPConn).SetLinger(0)
			_ = nc.Close()
		})
		own := script
		if users, ok := p.(severalUsers); ok {
			own = users.asUser(script, i)
		}
		clients.Go(func() { _, _ = nc.Write(own) }) // the server may stop reading, or hang up
		if i%200 == 0 {
			f.serve(ctx)
		}
	}
	m := f.serveUntil(ctx, "stalled clients are disconnected", func(m nodeMemory) bool { return half(m).Disconnects > disconnected })
	f.t.Logf("%d MiB used, %+v", m.UsedBytes>>20, half(m))
	if err := p.roundTrip(largeBytes); err != nil {
		f.t.Fatalf("a large message: %v", err)
	}
}

// smallBuffers shrinks the socket buffers, so that the server rather than the kernel holds a
// slow client's bytes.
func smallBuffers(_, _ string, raw syscall.RawConn) error {
	return raw.Control(func(fd uintptr) {
		_ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 4<<10)
		_ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_SNDBUF, 16<<10)
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, 1400)
	})
}

// serve sends a small message by every protocol and reads it back, and returns the server's
// memory.
func (f *flood) serve(ctx context.Context) nodeMemory {
	f.t.Helper()
	for name, p := range f.clients {
		if err := p.roundTrip(100); err != nil {
			f.t.Fatalf("the well-behaved client of %s: %v", name, err)
		}
	}
	f.rounds++
	var node struct{ Memory nodeMemory }
	text, err := ask(ctx, "GET", f.server.HTTP()+"/v1/node", "", "")
	if err == nil {
		err = json.Unmarshal(text, &node)
	}
	if err != nil {
		f.t.Fatal(err)
	}
	return node.Memory
}

// serveUntil serves until the server's memory meets a condition.
func (f *flood) serveUntil(ctx context.Context, what string, done func(nodeMemory) bool) nodeMemory {
	f.t.Helper()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(giveUpTime / 3); ; <-tick.C {
		m := f.serve(ctx)
		if done(m) {
			return m
		}
		if time.Now().After(end) {
			f.t.Fatalf("gave up waiting until %s: %+v", what, m)
		}
	}
}

// peakMemory returns the most bytes that the server has had in memory.
func peakMemory(t *testing.T, s *harness.Server) (bytes int64) {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.Pid()))
	if err == nil {
		_, rest, _ := strings.Cut(string(text), "VmHWM:")
		_, err = fmt.Sscan(rest, &bytes)
	}
	if err != nil {
		t.Fatal(err)
	}
	return bytes << 10
}

// TestLargePublishers: messages that together exceed the memory limit are all confirmed.
func TestLargePublishers(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "460MiB")
	t.Setenv("GOGC", "")
	s := harness.Start(t, "--memory-refuse-above", "307MiB", "--memory-cache", "64MiB")
	ctx, cancel := context.WithTimeout(t.Context(), giveUpTime)
	defer cancel()
	body := make([]byte, 20_000_000)
	var publishers sync.WaitGroup
	for range 30 {
		c := connectAMQP(ctx, t, s).(*amqpClient)
		publishers.Go(func() {
			if err := c.publish("trips", body); err != nil {
				t.Error(err)
			}
		})
	}
	publishers.Wait()
	peak := peakMemory(t, s)
	t.Logf("%d MiB at the peak", peak>>20)
	if peak > containerBytes {
		t.Error("the server exceeded its memory limit")
	}
	for limit, ready := range map[string]bool{"1MiB": false, "0%": true, "307MiB": true} {
		if _, errs, code := s.CLI("", "config", "set", "memory.refuse-above", limit); code != 0 {
			t.Fatal(errs)
		}
		if _, err := ask(ctx, "GET", s.HTTP()+"/readyz", "", ""); (err == nil) != ready {
			t.Errorf("/readyz with a limit of %s: %v", limit, err)
		}
		harness.Eventually(t, func() error {
			_, consumers := ask(ctx, "GET", s.HTTP()+"/readyz?for=consumers", "", "")
			if _, err := ask(ctx, "GET", s.HTTP()+"/readyz?for=producers", "", ""); (err == nil) != (limit == "307MiB") {
				return fmt.Errorf("with a limit of %s, ready for producers is %t", limit, err == nil)
			}
			return consumers
		})
	}
}
