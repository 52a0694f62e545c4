package kafka

// This file is a Fetch's use of the memory budget. A Fetch takes what the budget can spare
// and returns fewer records if that is little. It waits only if its first batch does not fit.

// readReserved is readPart within the call's reservation. If the first batch is larger, and
// the reservation cannot grow now, it sets lacks.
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

// mayWait reports whether the call waits instead of answering with what it has. A batch
// that lacks memory is waited for beyond max_wait, or the call would lose its turn.
func (f *fetchCall) mayWait(timeLeft bool) bool {
	return (timeLeft || f.lacks > 0) && !f.pipe.stopped()
}

// awaitMemory makes the call ready once the batch that it lacks is reserved. The writer must
// not wait itself: it has to write the earlier answers, which frees their memory.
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
