package link

import (
	"context"
	"slices"
	"sync"
)

// Member is one link in a fleet.
type Member interface {
	// Run returns when the link has finished or its Runner is stopped.
	Run()
}

// Fleet runs one member per key K, with configuration W. It is safe for concurrent use.
type Fleet[K, W comparable, M Member] struct {
	mu      sync.Mutex
	all     map[K]fleetEntry[W, M]
	leaving []*Runner // runners that were told to stop; some may have ended already
	running sync.WaitGroup
}

type fleetEntry[W comparable, M Member] struct {
	as     W
	runner *Runner
	member M
}

// Adjust stops members that were removed or reconfigured and starts new ones, which run until
// ctx is done. New members wait for the stopped ones to end, since they may use the same
// queues. Once ctx is done, Adjust does nothing, because the map of wanted members may be
// incomplete.
func (f *Fleet[K, W, M]) Adjust(ctx context.Context, wanted map[K]W, build func(K, W, *Runner) M) {
	if ctx.Err() != nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.leaving = slices.DeleteFunc(f.leaving, (*Runner).over)
	for k, b := range f.all {
		as, stays := wanted[k]
		if stays && as == b.as {
			continue
		}
		if stays {
			b.runner.cancel(errReplaced)
		} else {
			b.runner.cancel(errUnwanted)
		}
		f.leaving = append(f.leaving, b.runner)
		delete(f.all, k)
	}
	if f.all == nil {
		f.all = map[K]fleetEntry[W, M]{}
	}
	leaving := slices.Clone(f.leaving)
	awaitThem := sync.OnceFunc(func() {
		for _, r := range leaving {
			<-r.ended
		}
	})
	for k, as := range wanted {
		if _, runs := f.all[k]; runs {
			continue
		}
		r := newRunner(ctx)
		m := build(k, as, r)
		f.all[k] = fleetEntry[W, M]{as, r, m}
		f.running.Go(func() {
			defer close(r.ended)
			awaitThem()
			m.Run()
		})
	}
}

// Wait waits until all members have ended, and leaves the fleet empty for another run.
func (f *Fleet[K, W, M]) Wait() {
	f.running.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.all, f.leaving = nil, nil
}

// Members returns the current members.
func (f *Fleet[K, W, M]) Members() []M {
	f.mu.Lock()
	defer f.mu.Unlock()
	list := make([]M, 0, len(f.all))
	for _, b := range f.all {
		list = append(list, b.member)
	}
	return list
}

// over reports whether the member has ended.
func (r *Runner) over() bool {
	select {
	case <-r.ended:
		return true
	default:
		return false
	}
}
