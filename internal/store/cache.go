package store

import (
	"context"
	"time"
)

// SetCache limits the memory for recent records, which is at least Options.TailBytes. Any
// excess is freed before it returns; up to the limit, the cache grows by GrowCache and
// when consumers read from files.
func (s *Store) SetCache(bytes int64) { s.cache.SetLimit(bytes) }

// Cached returns the bytes allocated for recent records, including buffers awaiting reuse.
func (s *Store) Cached() int64 {
	u := s.cache.Usage()
	return u.Chunks + u.Spare
}

// GrowCache adds a little memory to the cache if it is nearly full and below its limit,
// and reports whether it did. Run does this in the background.
func (s *Store) GrowCache() bool { return s.cache.Grow() }

// missed is called when a consumer had to read a file from disk. It raises the cache budget
// enough to cover a file of that age, however slow allocating the memory is, because the
// consumer will probably lag as far again.
func (s *Store) missed(f *file) {
	if f.cached.WAL == 0 {
		return // a level 1 file of unknown age
	}
	files := int64(uint64(s.wal.Active())-f.cached.WAL) + 1
	if f.level > 0 {
		files += int64(s.o.Rewriting.MaxFiles) // its age is that of its newest input
	}
	bytes := files * s.o.WALFileSize
	s.cache.Want(bytes + bytes/missedSlack)
}

// runCacheGrowth drives GrowCache until ctx is done. Fresh memory costs fifty times more
// where a hypervisor has to back it first, so growth is paced by the time that it takes,
// not by bytes: it keeps up with the disk where that is cheap, and does not slow producers
// where it is not.
func (s *Store) runCacheGrowth(ctx context.Context) {
	var pace dutyCycle
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.cache.Crowded():
		}
		for began := s.o.Clock.Mono(); ctx.Err() == nil && s.GrowCache(); began = s.o.Clock.Mono() {
			if wait := pace.worked(began, s.o.Clock.Mono()); wait > 0 {
				select {
				case <-ctx.Done():
				case <-s.after(wait):
				}
			}
		}
	}
}

// dutyCycle limits work to 1/growthShare of the time, with bursts of growthBurst.
type dutyCycle struct {
	paid time.Duration // when the work so far will be back within its share
}

// worked records work between two readings of a monotonic clock, and returns how long to
// wait before the next.
func (d *dutyCycle) worked(from, to time.Duration) (wait time.Duration) {
	d.paid = max(d.paid, from) + growthShare*(to-from)
	return max(d.paid-to-growthShare*growthBurst, 0)
}
