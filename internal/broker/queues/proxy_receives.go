package queues

import "github.com/polylog-mq/polylog/internal/broker/shard"

// cancelReceives ends the waits of the proxy's Receives.
func (p *proxy) cancelReceives() {
	for _, n := range shard.SortedKeys(p.receives) {
		p.receives[n]()
	}
}

// watchReceives cancels the waiting Receives as soon as their node falls silent. A Receive's lease outlasts the
// proxy, so a record that is sent into a cut would stay invisible for the lease's whole duration.
func (p *proxy) watchReceives() {
	if p.watchingReceives || len(p.receives) == 0 {
		return
	}
	p.watchingReceives = true
	p.q.clock.AfterFunc(callCheckInterval, func() {
		p.q.shard.Post(func() {
			p.watchingReceives = false
			if p.q.all.node.Hears(p.from) {
				p.watchReceives()
			} else {
				p.cancelReceives()
			}
		})
	})
}
