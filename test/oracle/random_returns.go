package oracle

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// returnQueues are the arguments of each type of queue that takes messages back; a stream does not. The quorum
// queues have a delivery limit, because without one RabbitMQ 3.10 requeues a message behind all others.
// No message reaches the limit, because that version then exceeds the consumer's prefetch count.
var returnQueues = []string{
	"x-queue-type:S:classic",
	"x-queue-type:S:classic,x-max-priority:I:2",
	"x-queue-type:S:classic,x-single-active-consumer:t:true",
	"x-queue-type:S:quorum,x-delivery-limit:I:100",
	"x-queue-type:S:quorum,x-delivery-limit:I:100,x-single-active-consumer:t:true",
}

// randomReturns generates a dialogue in which the consumers of one queue keep returning messages while later
// ones wait. One consumer gets messages at a time. All have the same prefetch count, so that returned messages
// never wait for each other: RabbitMQ's quorum queues would order those by the time of their return.
type randomReturns struct {
	rng            *rand.Rand
	queue          []string // lines that must come next
	quorum, single bool
	prefetch       int
	bodies         int
	// active is the channel that gets messages, and held lists its unsettled deliveries by rising tag.
	active string
	held   []heldMessage
}

// heldMessage is a delivery's tag, and the number of its message.
type heldMessage struct{ tag, number int }

func newRandomReturns(seed uint64) *randomReturns {
	arguments := returnQueues[seed%uint64(len(returnQueues))]
	g := &randomReturns{
		rng: rand.New(rand.NewPCG(seed, 2)), active: "b1",
		quorum: strings.Contains(arguments, "quorum"), single: strings.Contains(arguments, "single"),
		queue: []string{"a1 channel.open", "a1 queue.declare queue=$q durable=1 arguments={" + arguments + "}", "a1 confirm.select"},
	}
	g.prefetch = 1 + g.rng.IntN(3)
	for range 6 {
		g.queue = append(g.queue, g.publish())
	}
	g.consume("b1")
	if g.single {
		g.consume("c1")
	}
	return g
}

func (g *randomReturns) publish() string {
	g.bodies++
	return fmt.Sprintf("a1 basic.publish routing-key=$q | body=%d priority=%d", g.bodies, g.rng.IntN(3))
}

func (g *randomReturns) consume(channel string) {
	g.queue = append(g.queue, channel+" channel.open", fmt.Sprintf("%s basic.qos prefetch-count=%d", channel, g.prefetch),
		channel+" basic.consume queue=$q consumer-tag=c")
}

var delivered = regexp.MustCompile(`basic\.deliver .*delivery-tag=(\d+) .* body=(\d+)$`)

func (g *randomReturns) heard(answer string) {
	if m := delivered.FindStringSubmatch(answer); m != nil {
		tag, _ := strconv.Atoi(m[1]) // the pattern admits only digits
		number, _ := strconv.Atoi(m[2])
		g.held = append(g.held, heldMessage{tag, number})
	}
}

func (g *randomReturns) next() string {
	if len(g.queue) > 0 {
		line := g.queue[0]
		g.queue = g.queue[1:]
		return line
	}
	if len(g.held) == 0 {
		return g.publish()
	}
	// A quorum queue of RabbitMQ requeues several messages in the order of their latest deliveries.
	together := !g.quorum || slices.IsSortedFunc(g.held, func(a, b heldMessage) int { return a.number - b.number })
	switch n := g.rng.IntN(12); {
	case n < 3:
		return g.publish()
	case n < 5:
		return g.settleOne("basic.nack requeue=1")
	case n < 6:
		return g.settleOne("basic.reject requeue=1")
	case n < 9 && together:
		return g.returnAll()
	}
	return g.settleOne("basic.ack")
}

func (g *randomReturns) settleOne(method string) string {
	i := g.rng.IntN(len(g.held))
	tag := g.held[i].tag
	g.held = slices.Delete(g.held, i, i+1)
	return fmt.Sprintf("%s %s delivery-tag=%d", g.active, method, tag)
}

// returnAll returns all deliveries of the active channel.
func (g *randomReturns) returnAll() string {
	channel, last := g.active, g.held[len(g.held)-1].tag
	g.held = nil
	switch n := g.rng.IntN(3); {
	case n == 0:
		g.consume(channel)
		if g.single {
			g.active = map[string]string{"b1": "c1", "c1": "b1"}[channel]
		}
		return channel + " channel.close reply-code=200"
	case n == 1 && !g.quorum: // only RabbitMQ counts a recovery as a failed delivery
		return channel + " basic.recover requeue=1"
	}
	return fmt.Sprintf("%s basic.nack requeue=1 multiple=1 delivery-tag=%d", channel, last)
}
