package store

import (
	"context"
	"time"
)

// SetCache sets the memory limit of the cache of recent records; the limit is never below
// Options.TailBytes. Memory above the limit is freed before SetCache returns. Below the limit,
// the cache grows through GrowCache and when consumers have to read from files.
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
// enough to cover a file of that age, even if allocating the memory is slow, because the
// consumer will probably lag as far again.
func (s *Store) missed(f *file) {
	if f.cached.WAL == 0 {
		return // a level 1 file of unknown age
	}
	files := s.filesFrom(f.cached.WAL)
	if f.level > 0 {
		files += int64(s.o.Rewriting.MaxFiles) // f.cached.WAL is only the newest WAL file rewritten into f
	}
	s.cacheFiles(files)
}

// missedByUpload is missed for a WAL file that was read for the bucket. Each record is uploaded
// twice, and reading it back twice would take most of the disk's bandwidth from producers. An old
// file says nothing about the next upload, and is ignored.
func (s *Store) missedByUpload(num uint64) {
	if files := s.filesFrom(num); files <= maxUploadLagFiles {
		s.cacheFiles(files)
	}
}

// filesFrom counts the WAL files from the given one to the active one.
func (s *Store) filesFrom(num uint64) int64 { return int64(uint64(s.wal.Active())-num) + 1 }

// cacheFiles raises the cache budget enough to cover the given number of WAL files.
func (s *Store) cacheFiles(files int64) {
	bytes := files * s.o.WALFileSize
	s.cache.Want(bytes + bytes/missedSlack)
}

// runCacheGrowth calls GrowCache until ctx is done. Fresh memory costs fifty times more where a
// hypervisor has to back it first, so growth is limited by the time that it takes, not by
// bytes. Where memory is cheap the cache grows as fast as the disk writes; where it is
// expensive, growth does not slow producers.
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
	paid time.Duration // earliest time at which the work done so far is within the allowed share
}

// worked records a period of work between two readings of a monotonic clock, and returns how
// long to wait before working again.
func (d *dutyCycle) worked(from, to time.Duration) (wait time.Duration) {
	d.paid = max(d.paid, from) + growthShare*(to-from)
	return max(d.paid-to-growthShare*growthBurst, 0)
}
