package shard

import (
	"cmp"
	"sync"
)

// Gather returns a function that is to be called n times, from any goroutines. The last
// call hands the first error to done. If n is 0, done is called at once.
func Gather(n int, done func(error)) func(error) {
	if n == 0 {
		done(nil)
	}
	var mu sync.Mutex
	var first error
	return func(err error) {
		mu.Lock()
		n--
		first = cmp.Or(first, err)
		last := n == 0
		mu.Unlock()
		if last {
			done(first)
		}
	}
}
