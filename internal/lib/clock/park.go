package clock

import "sync"

// Parker is a Clock whose blocking callers run one at a time, as in the simulator. Code that has a Clock can run there
// if it blocks only through the functions of this file. With any other Clock they are the plain operations.
type Parker interface {
	// Park suspends the caller until try returns true. try must not block.
	Park(try func() bool)
}

// Receive returns <-ch.
func Receive[T any](c Clock, ch <-chan T) T {
	p, parks := c.(Parker)
	if !parks {
		return <-ch
	}
	var v T
	p.Park(func() bool {
		select {
		case v = <-ch:
			return true
		default:
			return false
		}
	})
	return v
}

// Lock is mu.Lock, for a mutex whose holder may block.
func Lock(c Clock, mu *sync.RWMutex) {
	if p, parks := c.(Parker); parks {
		p.Park(mu.TryLock)
		return
	}
	mu.Lock()
}

// RLock is Lock for mu.RLock.
func RLock(c Clock, mu *sync.RWMutex) {
	if p, parks := c.(Parker); parks {
		p.Park(mu.TryRLock)
		return
	}
	mu.RLock()
}
