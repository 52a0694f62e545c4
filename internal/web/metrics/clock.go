package metrics

import "time"

func writeClock(s *scrape) {
	c := s.node.Members().ClockStatus()
	var ahead time.Duration
	for _, by := range c.Ahead {
		ahead = max(ahead, by)
	}
	s.one(gauge, "polylog_clock_offset_seconds",
		"How far this machine's clock is ahead of cluster time; 0 within 5 s.", c.Offsets[s.broker.NodeID()].Seconds())
	s.one(gauge, "polylog_clock_disputed", "1 while no majority of the nodes agrees on the time.", truth(c.Disputed))
	s.one(gauge, "polylog_clock_log_ahead_seconds",
		"How far log time is ahead of cluster time, so that nothing expires; 0 within a minute.", ahead.Seconds())
	s.one(gauge, "polylog_clock_hold_seconds", "How much longer retention waits after a large forward step of the time.", c.HoldLeft.Seconds())
}
