package metrics

func writeSearches(s *scrape) {
	c := s.node.Searches()
	s.one(gauge, "polylog_search_running", "Searches for messages that this node is running, at most 2.", float64(c.Running.Load()))
	s.one(counter, "polylog_search_requests_total",
		"Requests of searches for messages that this node has answered. A long search makes several.", float64(c.Requests.Load()))
	s.one(counter, "polylog_search_read_bytes_total", "Stored bytes that those requests have read.", float64(c.Bytes.Load()))
	s.one(counter, "polylog_search_matches_total", "Messages that they have found.", float64(c.Matches.Load()))
}
