package rabbit

import "sync"

// flow counts the operations in flight at the broker: batches, and settlements that must be
// awaited. It is safe for concurrent use.
type flow struct {
	mu          sync.Mutex // guards the following
	inFlight    int
	batches     int        // how many of inFlight are batches
	drainedCond *sync.Cond // signalled when inFlight reaches 0
	resume      func()     // called once when there is room for batches again
}

// begin counts an operation in flight, until finish is called. batch is 1 for a batch,
// otherwise 0.
func (f *flow) begin(batch int) {
	f.mu.Lock()
	f.inFlight++
	f.batches += batch
	f.mu.Unlock()
}

func (f *flow) finish(batch int) {
	f.mu.Lock()
	f.inFlight--
	f.batches -= batch
	if f.inFlight == 0 {
		f.drainedCond.Broadcast()
	}
	resume := f.resume
	if resume != nil && f.batches <= maxBatchesInFlight/2 {
		f.resume = nil
	} else {
		resume = nil
	}
	f.mu.Unlock()
	if resume != nil {
		resume()
	}
}

// idle reports whether no operation is in flight.
func (f *flow) idle() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.inFlight == 0
}

// overLimit reports whether the connection has too many batches in flight.
func (f *flow) overLimit() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.batches > maxBatchesInFlight
}

// notifyBelowLimit calls resume once the batches in flight drop to half the limit.
func (f *flow) notifyBelowLimit(resume func()) {
	f.mu.Lock()
	f.resume = resume
	now := f.batches <= maxBatchesInFlight/2
	if now {
		f.resume = nil
	}
	f.mu.Unlock()
	if now {
		resume()
	}
}

// awaitBroker waits until no operation is in flight.
func (f *flow) awaitBroker() {
	f.mu.Lock()
	for f.inFlight > 0 {
		f.drainedCond.Wait()
	}
	f.mu.Unlock()
}
