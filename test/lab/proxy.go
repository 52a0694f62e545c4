package lab

import (
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/test/harness"
)

// Proxies are TCP proxies on the loopback interface through which nodes reach each other, so that
// a test can cut connections without privileges. Like a real cut, this delays bytes rather than
// refusing them.
type Proxies struct {
	t *testing.T

	mu  sync.Mutex
	cut *partition // nil while the network is whole
}

// partition is a network cut.
type partition struct {
	// severs reports whether the connections from one node to another are cut.
	severs func(from, to uint64) bool
	pids   map[uint64]int
	// ports are the local ports that each node had when the network partition began.
	ports  map[uint64]map[int]bool
	began  time.Time
	healed chan struct{}
}

// proxiedConn is a connection to a node.
type proxiedConn struct {
	node     uint64
	port     int // local port of the dialling node
	accepted time.Time

	mu      sync.Mutex
	checked *partition // the partition for which c.crosses was computed
	crosses bool
}

// affectedBy reports whether the connection is cut.
func (c *proxiedConn) affectedBy(cut *partition) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.checked != cut {
		c.checked = cut
		var from uint64
		for id, pid := range cut.pids {
			if id != c.node && (cut.ports[id][c.port] || c.accepted.After(cut.began) && portsOf(pid)[c.port]) {
				from = id
			}
		}
		c.crosses = cut.severs(from, c.node)
	}
	return c.crosses
}

// NewProxies returns a set without a proxy.
func NewProxies(t *testing.T) *Proxies { return &Proxies{t: t} }

// Add starts the proxy in front of a node, and returns the node's address and its own.
func (p *Proxies) Add(node uint64) (listen, advertise string) {
	listen, advertise = harness.Reserve(p.t), harness.Reserve(p.t)
	l, err := net.Listen("tcp", advertise)
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", listen)
			if err != nil {
				_ = client.Close()
				continue
			}
			c := &proxiedConn{node: node, port: client.RemoteAddr().(*net.TCPAddr).Port, accepted: time.Now()}
			go p.relay(client, server, c)
			go p.relay(server, client, c)
		}
	}()
	return listen, advertise
}

// relay copies one direction of a connection.
func (p *Proxies) relay(from, to net.Conn, c *proxiedConn) {
	defer func() { _, _ = from.Close(), to.Close() }()
	for b := make([]byte, 32<<10); ; {
		n, err := from.Read(b)
		p.mu.Lock()
		cut := p.cut
		p.mu.Unlock()
		if cut != nil && c.affectedBy(cut) {
			<-cut.healed
		}
		if _, failed := to.Write(b[:n]); err != nil || failed != nil {
			return
		}
	}
}

// portsOf returns the local ports of a process's IPv4 sockets. The connections between nodes
// are encrypted, so a proxy cannot tell otherwise which node has dialled.
func portsOf(pid int) map[int]bool {
	table, _ := os.ReadFile("/proc/net/tcp")
	folder := fmt.Sprintf("/proc/%d/fd/", pid)
	files, _ := os.ReadDir(folder)
	sockets, ports := map[string]bool{}, map[int]bool{}
	for _, file := range files {
		target, _ := os.Readlink(folder + file.Name())
		sockets[target] = true
	}
	for line := range strings.Lines(string(table)) {
		if f := strings.Fields(line); len(f) > 9 && sockets["socket:["+f[9]+"]"] {
			_, hex, _ := strings.Cut(f[1], ":")
			port, _ := strconv.ParseUint(hex, 16, 16)
			ports[int(port)] = true
		}
	}
	return ports
}

// Sever cuts the selected connections between nodes until heal is called.
func (p *Proxies) Sever(servers map[uint64]*harness.Server, severs func(from, to uint64) bool) (heal func()) {
	cut := &partition{severs: severs, pids: map[uint64]int{}, ports: map[uint64]map[int]bool{}, began: time.Now(), healed: make(chan struct{})}
	for id, s := range servers {
		cut.pids[id], cut.ports[id] = s.Pid(), portsOf(s.Pid())
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cut = cut
	heal = sync.OnceFunc(func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.cut = nil
		close(cut.healed)
	})
	p.t.Cleanup(heal)
	return heal
}
