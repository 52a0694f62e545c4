package budget

import (
	"testing"
	"time"
)

// huge is oversize, and two such reservations exclude each other.
const huge = 40 * mib

func TestOversizeRequestsAndAnswersTakeTurns(t *testing.T) {
	run(t, func(t *testing.T, _ *Budget, open func() *client) {
		first, second, answer := open(), open(), open().Answers.NewReservation()
		await(&first.request, huge)
		nextRequest, nextAnswer := await(&second.request, huge), await(&answer, huge)
		if ended(nextRequest) || ended(nextAnswer) {
			t.Fatal("two oversize reservations were admitted together")
		}
		first.request.Release()
		if !ended(nextAnswer) || ended(nextRequest) {
			t.Fatal("the answer must follow the first request, alone")
		}
		answer.Release()
		if !ended(nextRequest) {
			t.Fatal("the second request must follow the answer")
		}
		if !ended(await(&answer, 20*mib)) {
			t.Error("an oversize answer that fits beside the request had to wait")
		}
	})
}

func TestAnOversizeRequestGetsItsAnswer(t *testing.T) {
	run(t, func(t *testing.T, _ *Budget, open func() *client) {
		c, queued, growing := open(), open().Answers.NewReservation(), open().Answers.NewReservation()
		await(&c.request, huge)
		growing.Try(9 * mib)
		a, b := await(&queued, huge), await(&growing, huge)
		own := c.Answers.NewReservation()
		if !ended(await(&own, 8*mib)) || !ended(await(&own, huge)) || ended(a) || ended(b) {
			t.Error("only the request's own answer must be admitted")
		}
	})
}

func TestAnOversizeHolderDoesNotExcludeForever(t *testing.T) {
	run(t, func(t *testing.T, _ *Budget, open func() *client) {
		parked, blocked, answer := open(), open(), open().Answers.NewReservation()
		await(&parked.request, huge)
		parked.Requests.Park()
		<-await(&answer, huge)
		if !parked.Requests.Closed() {
			t.Error("the answer was admitted beside a parked request")
		}
		answer.Release()
		await(&blocked.request, huge)
		start := time.Now()
		<-await(&answer, huge)
		if blocked.Requests.Closed() || time.Since(start) < stuckTime-sweepInterval {
			t.Error("a request that waits for the server must stay, and exclude answers for stuckTime")
		}
	})
}
