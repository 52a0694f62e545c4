package store

import "testing"

// Whatever position is stored, a Copy continues within its log.
func FuzzCopyPosition(f *testing.F) {
	f.Add([]byte{positionVersion, 10, 2})
	f.Fuzz(func(t *testing.T, position []byte) {
		db, id := new(MemoryDatabase), CopyID{}
		_ = db.Write([]Write{{Key: append(id.prefix(), copyPosition), Value: position}})
		if c, err := OpenCopy(db, id, NewMemory(1<<20), Log{Start: 3, End: 9}, 1); err != nil || c.Next() < 3 || c.Next() > 9 {
			t.Errorf("got %+v, %v", c, err)
		}
	})
}

// The parts of a valid key make up the key.
func FuzzChangelogKey(f *testing.F) {
	f.Add(append(bucketPrefix(1, -2), 'k'))
	f.Fuzz(func(t *testing.T, logged []byte) {
		kind, number, time, key := splitKey(logged)
		prefix := []byte{byte(kind + number)}
		if kind == kindBucket {
			prefix = bucketPrefix(number, time)
		}
		if kind >= 0 && string(prefix)+string(key) != string(logged) {
			t.Errorf("got %x and %x", prefix, key)
		}
	})
}
