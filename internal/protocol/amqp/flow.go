package amqp

import "sync"

// flow counts what was handed to the broker and not answered: batches, and settles that
// have to be waited for. Any goroutine may use it.
type flow struct {
	mu       sync.Mutex // guards the following
	underWay int
	batches  int        // of those
	none     *sync.Cond // nothing is under way
	resume   func()     // called once when there is room for batches again
}

// began and ended count operations in flight. batch is 1 for a batch, otherwise 0.
func (f *flow) began(batch int) {
	f.mu.Lock()
	f.underWay++
	f.batches += batch
	f.mu.Unlock()
}

func (f *flow) ended(batch int) {
	f.mu.Lock()
	f.underWay--
	f.batches -= batch
	if f.underWay == 0 {
		f.none.Broadcast()
	}
	resume := f.resume
	if resume != nil && f.batches <= maxUnderWay/2 {
		f.resume = nil
	} else {
		resume = nil
	}
	f.mu.Unlock()
	if resume != nil {
		resume()
	}
}

// idle reports whether nothing is under way.
func (f *flow) idle() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.underWay == 0
}

// crowded reports whether the connection has too many batches under way.
func (f *flow) crowded() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.batches > maxUnderWay
}

// whenRoom calls resume once the batches in flight drop to half the limit.
func (f *flow) whenRoom(resume func()) {
	f.mu.Lock()
	f.resume = resume
	now := f.batches <= maxUnderWay/2
	if now {
		f.resume = nil
	}
	f.mu.Unlock()
	if now {
		resume()
	}
}

// awaitBroker waits until nothing is under way.
func (f *flow) awaitBroker() {
	f.mu.Lock()
	for f.underWay > 0 {
		f.none.Wait()
	}
	f.mu.Unlock()
}
