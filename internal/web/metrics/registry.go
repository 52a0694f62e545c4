package metrics

// writeRegistry writes the totals of the schema registry.
func writeRegistry(s *scrape) {
	u := s.broker.Registry.Usage()
	_, used, limit := u.Fullest()
	s.one(gauge, "polylog_registry_subjects", "Subjects of the schema registry, including those that only have settings.", float64(u.Subjects))
	s.one(gauge, "polylog_registry_versions", "Versions in the schema registry, including soft-deleted ones.", float64(u.Versions))
	s.one(gauge, "polylog_registry_bytes", "Compressed size of the schemas and their settings.", float64(u.Bytes))
	s.one(gauge, "polylog_registry_usage_ratio",
		"How close the schema registry is to its nearest limit; at 1 it refuses new schemas.", float64(used)/float64(limit))
}
