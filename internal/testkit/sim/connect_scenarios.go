package sim

import (
	"time"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// connectBugs names the scenario that is written to catch each planted bug of connectors.
var connectBugs = map[fault.Bug]string{
	fault.ConfirmBeforeCommit: "connectors", fault.PositionByChangeLSN: "connectors", fault.SlotAhead: "connectors",
	fault.OffsetsOutsideTransaction: "connectors", fault.UploadBeforeIntent: "connectors",
}

func onlyConnectors(shards int, safety time.Duration) func(*Options) {
	return func(o *Options) {
		*o = o.OnlyConnectors()
		o.Shards, o.Safety = shards, safety
	}
}

// cutOffConnectors runs the connectors while one leader after the other is cut off.
func (w *world) cutOffConnectors() {
	c := w.makeConnectClient()
	c.calm = false
	c.begin()
	w.every(7*time.Second, func() {
		if n := w.leader(1 + record.ShardID(w.clients.IntN(w.o.Shards))); n != nil && !w.healed {
			w.cutOff(n, 4*time.Second)
		}
	})
}

// freezeConnectors freezes a leader whose tasks are about to connect again. When it wakes, it still takes
// itself for the leader, and finds the slot and the target's offsets ahead of all that it has. That must
// not fail the connectors.
func (w *world) freezeConnectors() {
	c := w.makeConnectClient()
	c.begin()
	w.every(15*time.Second, func() {
		n := w.leader(1)
		if n == nil || w.healed {
			return
		}
		for _, s := range c.systems() {
			s.faultEnds, s.faultyNode, s.failures = w.clock.Mono()+time.Second, n, 1
		}
		w.after(time.Second, func() {
			w.cutOff(n, 11*time.Second)
			n.pause()
		})
		w.after(9*time.Second, func() {
			c.source.restart() // frees the slot
			n.resume()
		})
	})
}
