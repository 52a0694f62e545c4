package queues

import "testing"

// A new leader gets an acknowledgement, a return and new credit while it still collects the leases.
func TestReturnKeepsItsPlaceInAFailover(t *testing.T) {
	f, q := lead(t, func(s *QueueSettings) { s.DeliveryLimit = 5 })
	c := f.consume(q, 2)
	f.put("a", "b", "c", "d")
	f.commit()
	f.q.failover = &failover{}
	f.queues.Settle(c.session, Accept, c.leases[:1], func(error) {})
	f.queues.Settle(c.session, ReleaseCounted, c.leases[1:], func(error) {})
	c.Grant(2)
	f.run()
	f.q.finishFailover()
	f.commit()
	c.want(t, "after the failover", "a b b c")
}

// The receive limit counts a return that is not logged yet.
func TestReceiveLimitCountsUnloggedReturns(t *testing.T) {
	f, q := lead(t, func(s *QueueSettings) { s.ReceiveLimit, s.DeadLetter, s.DeadLetterKey = 2, true, "dead" })
	c := f.consume(q, 1)
	f.put("a", "b")
	f.commit()
	for i := range 2 {
		f.queues.Settle(c.session, ReleaseCounted, c.leases[i:], nil)
		c.Grant(1)
		f.run()
	}
	c.want(t, "before the commit", "a a b")
	f.commit()
	if dead := q.set.Deaths(0, 2); len(dead) != 1 || dead[0].Attempts != 2 {
		t.Errorf("the dead letters are %+v", dead)
	}
}

// A strict queue hands a record over only when the count that it shows is logged.
func TestStrictQueueLogsAReturnBeforeTheRedelivery(t *testing.T) {
	f, q := lead(t, func(s *QueueSettings) { s.DeliveryLimit, s.SingleActive = 5, true })
	c := f.consume(q, 1)
	f.put("a", "b")
	f.commit()
	f.queues.Settle(c.session, ReleaseCounted, c.leases, nil)
	c.Grant(1)
	f.run()
	c.want(t, "before the commit", "a")
	f.commit()
	c.want(t, "after the commit", "a a")
}
