package replica

import "github.com/polylog-mq/polylog/internal/record"

// Loop is the loop of a group, whether or not this node has a replica of it. All the node's work for
// the group runs there. Its methods may be called from any goroutine.
type Loop struct{ loop *loop }

// Loop returns the loop of a group, which need not be open.
func (h *Host) Loop(id record.ShardID) Loop { return Loop{h.loops[int(id)%len(h.loops)]} }

// Post runs fn on the loop, after everything posted before. Once the host has closed, it drops fn
// and returns false.
func (l Loop) Post(fn func()) bool { return l.loop.call(nil, fn) }

// Closed reports whether the host has closed: nothing that is posted runs any more.
func (l Loop) Closed() bool {
	l.loop.inbox.Lock()
	defer l.loop.inbox.Unlock()
	return l.loop.inbox.closed
}

// Expect adds n, which may be negative, to the number of background tasks whose results the
// loop is waiting for. While there are any, the loop leaves flushing to the flush goroutine
// instead of blocking on the disk. Only the loop may call it.
func (l Loop) Expect(n int) { l.loop.expected += n }
