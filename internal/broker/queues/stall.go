package queues

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/broker/shard"
)

// A call that a stalled connection has held up may have been abandoned by its client. The leader
// therefore returns the calls that could undo later ones, and their sender repeats the calls
// whose client still waits (ADR 25).

// errStalled answers a call that followed a stall and was not carried out.
var errStalled = errors.New("the request was held up in a stalled connection")

// returnIfStalled answers a call with errStalled, and reports true, if the call could undo later
// ones and has arrived for the first time since a recent stall.
func (p *proxy) returnIfStalled(typ msgType, number uint64) bool {
	if typ != reqPurge && typ != reqDiscard && typ != reqExtend && typ != reqSeal {
		return false
	}
	at := p.q.shard.RecentStall(p.from)
	if at == 0 {
		return false
	}
	if at != p.stalledAt {
		p.stalledAt, p.returned = at, map[uint64]bool{}
	}
	if p.returned[number] {
		return false
	}
	p.returned[number] = true
	p.reply(number, errStalled, nil)
	return true
}

// repeatStalled sends a call again that the leader has answered with errStalled, or fails the
// call if it is overdue or its client has gone.
func (f *forwarder) repeatStalled(number uint64, c *call) {
	if f.q.shard.Overdue(c.since) || f.abandoned(c) {
		c.done(nil, shard.UnavailableError(false))
		return
	}
	f.calls[number], c.sent = c, f.send(c.typ, number, c.currentBody())
}
