package transport

import (
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// contact is the state of the two work connections (those that carry the broker's messages) to
// and from one node. The Worker sees the link as up only while both exist, since a request uses
// one and its reply the other.
type contact struct {
	mu sync.Mutex
	// session identifies the outbound connection, 0 if there is none; inbound is the
	// connection from the node.
	session uint64
	inbound *inboundConn
	up      atomic.Bool
	// refuses says that the node's machine refused the latest attempt to connect.
	refuses atomic.Bool
}

// changeContact calls change() on a node's contact, and notifies the Worker if change() returns
// true.
func (p *Peers) changeContact(id record.NodeID, change func(*contact) bool) {
	n := (*atomicptr.Load(&p.known))[id]
	if n == nil {
		return
	}
	c := &n.contact
	c.mu.Lock()
	defer c.mu.Unlock()
	heard := c.inbound != nil
	if !change(c) {
		return
	}
	up := c.session != 0 && c.inbound != nil
	switch was := c.up.Swap(up); {
	case up:
		p.o.Worker.Linked(id, c.session)
	case was, heard && c.inbound == nil: // report the loss again, after the last received message
		p.o.Worker.Linked(id, 0)
	}
}

// arrived records an inbound work connection, and returns a function to call when it ends.
func (p *Peers) arrived(v *inboundConn) (ended func()) {
	id := v.hello.from
	if n := (*atomicptr.Load(&p.known))[id]; n != nil {
		for _, l := range n.links {
			select {
			case l.hurry <- struct{}{}:
			default:
			}
		}
	}
	p.changeContact(id, func(c *contact) bool { c.inbound = v; return true })
	return func() {
		p.changeContact(id, func(c *contact) bool {
			if c.inbound != v {
				return false
			}
			c.inbound = nil
			return true
		})
	}
}

// Refuses reports whether a node's machine answers, but no process listens there.
func (p *Peers) Refuses(id record.NodeID) bool {
	n := (*atomicptr.Load(&p.known))[id]
	return n != nil && n.contact.refuses.Load()
}

// The type past records the Raft positions that another node has acknowledged to this process.
type past struct {
	replica.Promises
	nonce uint64 // nonce of the node's last accepted process; guarded by Peers.mu
}

// remembers reports whether the dialling process has recovered everything that the
// node's earlier processes acknowledged.
func (p *Peers) remembers(v *inboundConn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	h := v.hello
	v.past = p.pasts[h.from]
	if v.past == nil {
		v.past = &past{}
		p.pasts[h.from] = v.past
	}
	return v.past.nonce == h.nonce || v.past.Kept(h.recovered)
}
