package metadata

import (
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/unroutable"
)

// unroutableInterval is how long a node counts unroutable messages before it logs them.
const unroutableInterval = 10 * time.Second

// unroutableCounts is this node's view of the unroutable messages. An exchange's total is the sum of
// logged, of sent unless logged includes it, and of unsent.
type unroutableCounts struct {
	logged atomicptr.Pointer[unroutable.Snapshot]

	// submitMu is held from choosing a command until it is proposed, and is taken before mu. Without it
	// a second caller of LogUnroutable could close the node in between, which would refuse the command.
	submitMu sync.Mutex

	mu     sync.Mutex
	unsent map[unroutable.Exchange]*unsentCounts
	// sent is the latest command. It is repeated until logged includes it.
	sent *unroutable.Add
	// own counts this node's messages since its start.
	own [unroutable.Outcomes]int64
	// due is set while a timer runs, and proposing while a command is under way.
	due, proposing bool
}

// unsentCounts is unroutable.Counts with a key that can be replaced without an allocation.
type unsentCounts struct {
	messages [unroutable.Outcomes]int64
	key      []byte
	// These times are in ms since the Unix epoch.
	time, undeliveredAt, overtakenAt int64
}

func (c *unsentCounts) counts() unroutable.Counts {
	return unroutable.Counts{
		Messages:      c.messages,
		Key:           string(c.key),
		Time:          c.time,
		UndeliveredAt: c.undeliveredAt,
		OvertakenAt:   c.overtakenAt,
	}
}

// unroutableID returns the identity of an exchange in the counts, and whether the exchange exists.
func (x *Metadata) unroutableID(tenant, name string) (id unroutable.Exchange, ok bool) {
	id.Default = name == ""
	if id.Default {
		name = "amq.direct"
	}
	exchange := x.node.Routes.Snapshot().Exchange(shard.TenantKey(tenant), name)
	if exchange == nil {
		return id, false
	}
	id.ID = uint64(exchange.ID)
	return id, true
}

// CountUnroutable counts a client's message that no queue has received. key is not retained. The
// count is logged within unroutableInterval, and lost if the node crashes before that.
func (x *Metadata) CountUnroutable(tenant, exchange string, key []byte, outcome unroutable.Outcome) {
	id, ok := x.unroutableID(tenant, exchange)
	if !ok {
		return
	}
	u, now := &x.unroutable, x.node.Clock.Now().UnixMilli()
	u.mu.Lock()
	defer u.mu.Unlock()
	c := u.unsentOf(id)
	c.messages[outcome]++
	c.key, c.time = append(c.key[:0], key[:min(len(key), unroutable.MaxKey)]...), now
	if outcome == unroutable.Undelivered {
		c.undeliveredAt = now
	}
	u.own[outcome]++
	x.scheduleUnroutable()
}

// unsentOf returns an exchange's entry in unsent, which it creates if needed. The caller holds the lock.
func (u *unroutableCounts) unsentOf(id unroutable.Exchange) *unsentCounts {
	c := u.unsent[id]
	if c == nil {
		c = &unsentCounts{}
		u.unsent[id] = c
	}
	return c
}

// noteOvertaken implements shard.Node.Overtaken. Only the latest time is kept, so repeated calls do no harm.
func (x *Metadata) noteOvertaken(topic uint64, p *shard.Partition, at record.LogTime) {
	u := &x.unroutable
	u.mu.Lock()
	defer u.mu.Unlock()
	c := u.unsentOf(unroutable.Exchange{ID: topic})
	if queue := p.Topic(); queue != nil && c.overtakenAt == 0 { // at most once per unroutableInterval
		x.node.Log.Warn("a FIFO topic's message has reached a queue after a later one of its group", "queue", queue.Name, "vhost", queue.Tenant)
	}
	c.overtakenAt = max(c.overtakenAt, int64(at))
	x.scheduleUnroutable()
}

// Unroutable returns an exchange's unroutable messages. Those of other nodes are included once they
// are logged.
func (x *Metadata) Unroutable(tenant, exchange string) (c unroutable.Counts) {
	id, ok := x.unroutableID(tenant, exchange)
	if !ok {
		return c
	}
	u := &x.unroutable
	u.mu.Lock()
	defer u.mu.Unlock()
	logged := atomicptr.Load(&u.logged)
	c = logged.Of(id)
	if u.sent != nil && !logged.Includes(u.sent) {
		if i, found := slices.BinarySearchFunc(u.sent.Increments, id, unroutable.Increment.Compare); found {
			c.Add(u.sent.Increments[i].Counts)
		}
	}
	if unsent := u.unsent[id]; unsent != nil {
		c.Add(unsent.counts())
	}
	return c
}

// OwnUnroutable returns the unroutable messages of this node's clients since its start, by outcome.
func (x *Metadata) OwnUnroutable() [unroutable.Outcomes]int64 {
	x.unroutable.mu.Lock()
	defer x.unroutable.mu.Unlock()
	return x.unroutable.own
}

// scheduleUnroutable starts the timer if something is to be logged. The caller holds the lock.
func (x *Metadata) scheduleUnroutable() {
	u := &x.unroutable
	if u.due || x.node.Closed() || len(u.unsent) == 0 && (u.sent == nil || atomicptr.Load(&u.logged).Includes(u.sent)) {
		return
	}
	u.due = true
	x.node.Clock.AfterFunc(unroutableInterval, func() {
		x.LogUnroutable()
		u.mu.Lock()
		defer u.mu.Unlock()
		u.due = false
		x.scheduleUnroutable()
	})
}

// LogUnroutable proposes what this node has counted, without waiting for the timer or the result. A
// node that closes afterwards waits for the result.
func (x *Metadata) LogUnroutable() {
	u := &x.unroutable
	u.submitMu.Lock()
	defer u.submitMu.Unlock()
	u.mu.Lock()
	cmd := x.nextUnroutable()
	u.mu.Unlock()
	if cmd == nil {
		return
	}
	x.machine.Proposer().Propose(shard.NoClient, shard.KindUnroutable, cmd.AppendTo(nil), func(any, error) {
		u.mu.Lock()
		defer u.mu.Unlock()
		u.proposing = false // after an error the timer repeats the command
	})
}

// nextUnroutable returns the command to propose now, or nil. The caller holds the lock.
func (x *Metadata) nextUnroutable() *unroutable.Add {
	u, routes := &x.unroutable, x.node.Routes.Snapshot()
	maps.DeleteFunc(u.unsent, func(id unroutable.Exchange, _ *unsentCounts) bool { return routes.ExchangeByID(route.ID(id.ID)) == nil })
	if u.proposing || x.machine.Leader() == 0 {
		return nil
	}
	if u.sent == nil || atomicptr.Load(&u.logged).Includes(u.sent) {
		var random [8]byte
		if len(u.unsent) == 0 || x.node.Random(random[:]) != nil {
			return nil
		}
		u.sent = &unroutable.Add{Node: x.node.ID, Batch: binary.BigEndian.Uint64(random[:]) | 1}
		ids := slices.SortedFunc(maps.Keys(u.unsent), unroutable.Exchange.Compare)
		for _, id := range ids[:min(len(ids), unroutable.MaxIncrements)] {
			u.sent.Increments = append(u.sent.Increments, unroutable.Increment{Exchange: id, Counts: u.unsent[id].counts()})
			delete(u.unsent, id)
		}
	}
	u.proposing = true
	return u.sent
}

func (m *machine) applyUnroutable(now record.LogTime, payload []byte) error {
	cmd, err := unroutable.DecodeAdd(payload)
	if err != nil {
		return err
	}
	m.locals.Command() // it has no result
	routes := m.routes.Snapshot()
	m.unroutable.Apply(now, cmd, func(id uint64) bool { return routes.ExchangeByID(route.ID(id)) != nil })
	return nil
}
