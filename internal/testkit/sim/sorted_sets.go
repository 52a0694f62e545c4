package sim

import (
	"strconv"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/items"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// delayQueue adds members to one sorted set, while two workers pop them, all at random nodes. No member may be
// popped twice. When the set is empty at the end, no more acknowledged members may be missing than there were pops
// without an answer.
type delayQueue struct {
	w *world
	// waiting holds the members whose addition was acknowledged, and that no worker has received.
	waiting, popped map[string]bool
	sent, lostPops  int
	running         int // of the producer and the workers
	ending          bool
}

func (q *delayQueue) begin() {
	q.waiting, q.popped, q.running = map[string]bool{}, map[string]bool{}, 3
	q.add()
	q.pop()
	q.pop()
}

func (q *delayQueue) finish() { q.ending = true }

func (q *delayQueue) busy() string {
	if q.running > 0 {
		return "the sorted set is not empty"
	}
	if len(q.waiting) > q.lostPops {
		q.w.fail("%d members of the sorted set are lost, but only %d pops had no answer", len(q.waiting), q.lostPops)
	}
	return ""
}

// run sends an operation to a random node.
func (q *delayQueue) run(op item.Operation, then func([]item.Result, error)) {
	key := item.Key{Table: items.RedisTable, Name: "delayed"}
	q.w.ask(q.w.servingNode(), 0, func(b *broker.Broker, reply func(func())) {
		b.Items.RunOnSet(nil, key, nil, []item.Operation{op}, item.MaxResultBytes, func(results []item.Result, err error) {
			reply(func() { then(results, err) })
		})
	}, func() { then(nil, broker.ErrUnknownFate) })
}

func (q *delayQueue) add() {
	if q.ending {
		q.running--
		return
	}
	q.sent++
	m := item.Member{Name: strconv.Itoa(q.sent), Score: float64(q.w.clients.IntN(100))}
	q.run(item.Operation{Kind: item.Add, Members: []item.Member{m}}, func(results []item.Result, err error) {
		if err == nil && results[0].N != 1 {
			q.w.fail("the member %s was in the sorted set before it was added", m.Name)
		}
		if err == nil && !q.popped[m.Name] {
			q.waiting[m.Name] = true
		}
		q.w.after(around(q.w.clients, 200*time.Millisecond), q.add)
	})
}

func (q *delayQueue) pop() {
	last := q.ending && q.running < 3 // the producer has stopped
	q.run(item.Operation{Kind: item.Pop, Range: item.Range{Count: 1}}, func(results []item.Result, err error) {
		switch {
		case err != nil:
			q.lostPops++
		case len(results[0].Members) > 0:
			name := results[0].Members[0].Name
			q.w.note("member %s is popped", name)
			if q.popped[name] {
				q.w.fail("the member %s of the sorted set is popped twice", name)
			}
			q.popped[name] = true
			delete(q.waiting, name)
		case last:
			q.running--
			return
		}
		pause := 500 * time.Millisecond
		if q.ending {
			pause = 20 * time.Millisecond
		}
		q.w.after(around(q.w.clients, pause), q.pop)
	})
}
