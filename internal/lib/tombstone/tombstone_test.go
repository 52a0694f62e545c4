package tombstone

import "testing"

func TestOtherKeysCountOnlyOnceTheyAreForgotten(t *testing.T) {
	const removed, untouched, busy = -1, -2, -3
	var s Set[int]
	s.Add(removed, 1)
	for i := range 4 * generation {
		s.Add(busy, uint64(2+i))
	}
	for i := range generation {
		s.Add(i, 1<<20)
	}
	if s.Latest(removed) != 1 || s.Latest(untouched) != 0 {
		t.Errorf("the removed key has version %d, and the untouched one %d", s.Latest(removed), s.Latest(untouched))
	}
	for i := range 3 * generation {
		s.Add(generation+i, 1<<21)
	}
	if n := len(s.young) + len(s.old); s.Latest(0) < 1<<20 || n > 2*generation {
		t.Errorf("a forgotten key has version %d, and %d keys are kept", s.Latest(0), n)
	}
}
