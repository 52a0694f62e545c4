package metrics

// writeBudget writes the state of the memory budget's two halves: one for requests and one for
// responses.
func writeBudget(s *scrape) {
	r, a := s.node.Budget().Usage()
	halves := func(requests, answers int64) map[string]float64 {
		return map[string]float64{"requests": float64(requests), "answers": float64(answers)}
	}
	s.by(gauge, "polylog_memory_budget_bytes", "Memory that requests and responses may reserve.", "for", halves(r.Limit, a.Limit))
	s.by(gauge, "polylog_memory_reserved_bytes", "Memory that requests and responses have reserved.", "for", halves(r.Reserved, a.Reserved))
	s.by(gauge, "polylog_memory_waiting", "Large requests and responses that wait for memory.",
		"for", halves(int64(r.Waiting), int64(a.Waiting)))
	s.by(counter, "polylog_memory_waits_total", "Requests and responses that had to wait for memory.", "for", halves(r.Waits, a.Waits))
	s.by(counter, "polylog_memory_disconnects_total", "Clients that were disconnected because they stalled while holding memory.", "for",
		halves(r.Disconnects, a.Disconnects))
}
