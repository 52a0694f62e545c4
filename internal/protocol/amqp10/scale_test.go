package amqp10

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
)

// firstOfMany is the first handle that the harness does not use.
const firstOfMany = receiving + 1

// attachMany attaches n links, with the handles from firstOfMany on.
func (p *peer) attachMany(n int, link func(i int) *wire.Attach) {
	for i := range n {
		a := link(i)
		a.Handle = firstOfMany + uint32(i)
		p.attach(a)
	}
}

// fill declares a queue of n messages.
func (p *peer) fill(queue string, n int) {
	p.declare(queue)
	for bodies := range slices.Chunk(slices.Repeat([]string{"m"}, n), 1000) {
		p.put(queue, bodies...)
	}
}

// consumeOneEach attaches n consumers that may receive one message each.
func (p *peer) consumeOneEach(queue string, n int) {
	p.attachMany(n, func(int) *wire.Attach { return from(queue) })
	for i := range uint32(n) {
		p.flow(firstOfMany+i, 0, 1, false)
	}
}

// receiveOneFrame opens the window for one frame, and returns it.
func (p *peer) receiveOneFrame() *wire.Transfer {
	p.send(&wire.Flow{NextIncomingID: wire.Some(p.received), IncomingWindow: 1})
	return expect[wire.Transfer](p)
}

// A link remembers about as many ids as it has unsettled deliveries, and its end removes only those.
func TestUnsettledOfALink(t *testing.T) {
	var u unsettled
	ending, staying := new(consumer), new(consumer)
	u.add(0, delivery{to: ending})
	for id := uint32(1); id <= 1000; id++ {
		u.add(id, delivery{to: ending})
		u.take(id, 0)
	}
	if n := len(ending.unsettled.ids); n > 3 {
		t.Errorf("a link with one unsettled delivery remembers %d ids", n)
	}
	u.add(1001, delivery{to: ending})
	u.add(1002, delivery{to: ending})
	u.take(1002, 0)
	u.add(1002, delivery{to: staying, tag: 7}) // as after a wraparound
	u.drop(ending)
	if left := u.take(0, 2000); len(left) != 1 || left[0].tag != 7 {
		t.Errorf("the deliveries %v are left", left)
	}
}

// Links that wait for the window all get their turn, also if some detach meanwhile.
func TestStalledLinksTakeTurns(t *testing.T) {
	const links = 20
	p := start(t).open(t)
	p.fill("q", links)
	p.window = 0
	p.consumeOneEach("q", links)
	served := map[uint32]bool{p.receiveOneFrame().Handle: true}
	for handle := firstOfMany; handle < firstOfMany+links; handle += 2 {
		p.detach(handle)
		served[handle] = true
	}
	for len(served) < links {
		handle := p.receiveOneFrame().Handle
		if served[handle] {
			t.Fatalf("link %d gets a message without credit", handle)
		}
		served[handle] = true
	}
}

// Deleting a queue detaches the connection's publishers to it, and no other link.
func TestDeletingAQueueDetachesItsPublishers(t *testing.T) {
	p := start(t).open(t)
	p.declare("q")
	p.declare("other")
	p.attachMany(2, func(int) *wire.Attach { return to("q") })
	p.detach(firstOfMany)
	p.attach(to("other"))
	p.ask("200", "DELETE", "/queues/q")
	p.detached(resourceDeleted)
	p.send(p.transfer(sending, encode("", "", wire.String("m"))))
	equal(t, p.outcomes(1), "acc")
}

// atScale runs work for 1,000 and 10,000 links. The result ns/link should be about the same for both.
// prepare is not measured, and returns the work.
func atScale(b *testing.B, prepare func(p *peer, n int) (work func())) {
	for _, n := range []int{1000, 10_000} {
		b.Run(strconv.Itoa(n), func(b *testing.B) {
			for b.Loop() {
				b.StopTimer()
				work := prepare(start(b).open(b), n)
				b.StartTimer()
				work()
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/link")
		})
	}
}

func BenchmarkEndLinksWithUnsettledMessages(b *testing.B) {
	atScale(b, func(p *peer, n int) func() {
		p.fill("q", n)
		p.consumeOneEach("q", n)
		for range n {
			expect[wire.Transfer](p)
		}
		return func() {
			p.send(&wire.End{})
			expect[wire.End](p)
		}
	})
}

func BenchmarkLinksShareASmallWindow(b *testing.B) {
	atScale(b, func(p *peer, n int) func() {
		p.fill("q", n)
		p.window = 0
		p.consumeOneEach("q", n)
		return func() {
			for range n {
				p.receiveOneFrame()
			}
		}
	})
}

func BenchmarkDeleteQueuesBesidePublishers(b *testing.B) {
	atScale(b, func(p *peer, n int) func() {
		p.declare("q")
		p.attachMany(n, func(int) *wire.Attach { return to("q") })
		p.flow(answering, 0, uint32(2*n), false)
		return func() {
			for i := range n {
				p.ask("200", "DELETE", fmt.Sprint("/queues/q", i))
			}
		}
	})
}
