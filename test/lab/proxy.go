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
	// sockets are those that each node had when the network partition began.
	sockets map[uint64]map[portPair]bool
	began   time.Time
	healed  chan struct{}
}

// portPair identifies a socket. The local port alone does not: the kernel may give it to several
// connections at once, if their remote ports differ.
type portPair struct{ local, remote int }

// portsOf returns the ports of a TCP connection.
func portsOf(local, remote net.Addr) portPair {
	return portPair{local.(*net.TCPAddr).Port, remote.(*net.TCPAddr).Port}
}

// proxiedConn is a connection to a node.
type proxiedConn struct {
	node     uint64
	dialled  portPair // as the dialling node sees them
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
			if id != c.node && (cut.sockets[id][c.dialled] || c.accepted.After(cut.began) && socketsOf(pid)[c.dialled]) {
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
			c := &proxiedConn{node: node, dialled: portsOf(client.RemoteAddr(), client.LocalAddr()), accepted: time.Now()}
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

// socketsOf returns a process's IPv4 sockets. The connections between nodes are encrypted, so a
// proxy cannot tell otherwise which node has dialled.
func socketsOf(pid int) map[portPair]bool {
	table, _ := os.ReadFile("/proc/net/tcp")
	folder := fmt.Sprintf("/proc/%d/fd/", pid)
	files, _ := os.ReadDir(folder)
	own, sockets := map[string]bool{}, map[portPair]bool{}
	for _, file := range files {
		target, _ := os.Readlink(folder + file.Name())
		own[target] = true
	}
	for line := range strings.Lines(string(table)) {
		if f := strings.Fields(line); len(f) > 9 && own["socket:["+f[9]+"]"] {
			sockets[portPair{local: hexPort(f[1]), remote: hexPort(f[2])}] = true
		}
	}
	return sockets
}

// hexPort returns the port of an address in /proc/net/tcp.
func hexPort(address string) int {
	_, hex, _ := strings.Cut(address, ":")
	port, _ := strconv.ParseUint(hex, 16, 16) // the kernel writes four digits
	return int(port)
}

// Sever cuts the selected connections between nodes until heal is called.
func (p *Proxies) Sever(servers map[uint64]*harness.Server, severs func(from, to uint64) bool) (heal func()) {
	cut := &partition{
		severs:  severs,
		pids:    map[uint64]int{},
		sockets: map[uint64]map[portPair]bool{},
		began:   time.Now(),
		healed:  make(chan struct{}),
	}
	for id, s := range servers {
		cut.pids[id], cut.sockets[id] = s.Pid(), socketsOf(s.Pid())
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
