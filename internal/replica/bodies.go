package replica

// bodies is a pool of entry buffers.
type bodies struct {
	free  [][]byte
	bytes int
}

// take returns an empty slice of capacity n or more.
func (s *bodies) take(n int) []byte {
	best := -1
	for i, b := range s.free {
		if cap(b) >= n && (best < 0 || cap(b) < cap(s.free[best])) {
			best = i
		}
	}
	if best < 0 {
		return make([]byte, 0, (n+bodyStep-1)/bodyStep*bodyStep)
	}
	b, last := s.free[best], len(s.free)-1
	s.free[best], s.free[last] = s.free[last], nil
	s.free, s.bytes = s.free[:last], s.bytes-cap(b)
	return b
}

// put returns a buffer to the pool, dropping the smallest ones beyond the limit.
func (s *bodies) put(b []byte) {
	s.free = append(s.free, b[:0])
	s.bytes += cap(b)
	for s.bytes > maxSpareBodies {
		least := 0
		for i := range s.free {
			if cap(s.free[i]) < cap(s.free[least]) {
				least = i
			}
		}
		last := len(s.free) - 1
		s.bytes -= cap(s.free[least])
		s.free[least], s.free[last] = s.free[last], nil
		s.free = s.free[:last]
	}
}
