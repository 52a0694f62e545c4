package shard

import "sync"

// workerPool runs functions that may wait for a disk, in the order they come, in
// at most backgroundWorkers goroutines, which exist only while there is work.
type workerPool struct {
	external func(func()) // if set, runs the functions instead of the pool

	mu      sync.Mutex
	queue   []func()
	running int
}

func (b *workerPool) run(f func()) {
	if b.external != nil {
		b.external(f)
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.queue = append(b.queue, f)
	if b.running < backgroundWorkers {
		b.running++
		go b.work()
	}
}

func (b *workerPool) work() {
	for {
		b.mu.Lock()
		if len(b.queue) == 0 {
			b.running--
			b.mu.Unlock()
			return
		}
		f := b.queue[0]
		b.queue[0] = nil
		b.queue = b.queue[1:]
		b.mu.Unlock()
		f()
	}
}
