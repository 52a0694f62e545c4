package kafka

// This file is a Fetch's use of the memory budget. A Fetch takes what the budget can spare
// and returns fewer records if that is little. It waits only if its first batch does not fit.

// readReserved calls readPart within the call's memory reservation. If the first batch is
// larger than the reservation, and the reservation cannot grow now, it stores the batch's size
// in f.lacks.
func (f *fetchCall) readReserved(p *fetchPart, left int, first bool) {
	result := &p.found.result
	result.MaxBatch = max(f.records.Size(), 1)
	f.readPart(p, left, first && f.lacks == 0)
	switch size := result.Oversize; {
	case size == 0:
	case f.records.Try(size):
		result.Release()
		f.readReserved(p, left, first)
	default:
		f.lacks = size
	}
}

// mayWait reports whether the fetch should wait rather than respond with the records that it
// has. A fetch that has no memory for its first batch waits even beyond max_wait; otherwise it
// would lose its place in the queue for memory.
func (f *fetchCall) mayWait(timeLeft bool) bool {
	return (timeLeft || f.lacks > 0) && !f.pipe.stopped()
}

// awaitMemory reserves memory for the fetch's first batch on a new goroutine, and then makes
// the call ready. The writer must not block on this itself: it has to write the earlier
// responses, which frees their memory.
func (f *fetchCall) awaitMemory() {
	f.releaseRecords()
	go func() {
		if f.records.Await(f.lacks) == nil {
			f.pipe.ready(f.call)
		}
	}()
}

// releaseRecords drops the records that were read, and their reservation.
func (f *fetchCall) releaseRecords() {
	for i := range f.parts {
		f.parts[i].found.result.Release()
	}
	f.records.Release()
}
