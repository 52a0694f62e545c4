package pgsink

import "testing"

// A state is in range, and is the initial one if bytes are missing.
func FuzzCopyState(f *testing.F) {
	f.Add([]byte{10, 2, 1})
	f.Fuzz(func(t *testing.T, stored []byte) {
		if s := readCopyState(stored); s.clearedBelow < -1 || s.stale < notStale || len(stored) < 3 && s != (copyState{clearedBelow: -1}) {
			t.Errorf("got %+v", s)
		}
	})
}
