package store

import (
	"context"

	"github.com/polylog-mq/polylog/internal/store/wal"
)

// SetCache sets the memory limit of the cache of recent records; the limit is never below
// Options.TailBytes. Memory above the limit is freed before SetCache returns. Below the limit,
// the cache grows through GrowCache and KeepUnread, and when consumers have to read from files.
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
	if d, ok := s.distance(f, 0, wal.Position{File: s.wal.Active(), Offset: s.o.WALFileSize}); ok {
		s.cacheLast(d)
	}
}

// distance estimates how many bytes of the WAL lie between the records at position pos of a file
// and end. It returns false for a level 1 file of unknown age.
func (s *Store) distance(f *file, pos int64, end wal.Position) (bytes int64, ok bool) {
	files := int64(end.File) - int64(f.cached.WAL)
	if f.level > 0 { // f.cached.WAL is only the newest WAL file rewritten into f
		files, pos = files+int64(s.o.Rewriting.MaxFiles), 0
	}
	return files*s.o.WALFileSize + end.Offset - pos, f.cached.WAL != 0
}

// missedByUpload is missed for a WAL file that was read for the bucket. Each record is uploaded
// twice, and reading it back twice would take most of the disk's bandwidth from producers. An old
// file says nothing about the next upload, and is ignored.
func (s *Store) missedByUpload(num uint64) {
	if files := int64(uint64(s.wal.Active())-num) + 1; files <= maxUploadLagFiles {
		s.cacheLast(files * s.o.WALFileSize)
	}
}

// cacheLast raises the cache budget enough to cover the last bytes of the WAL.
func (s *Store) cacheLast(bytes int64) { s.cache.Want(bytes + bytes/missedSlack) }

// runCacheGrowth calls KeepUnread and GrowCache until ctx is done. Fresh memory costs fifty times
// more where a hypervisor has to back it first, so GrowCache is limited by the time that it takes,
// not by bytes. Where memory is cheap the cache grows as fast as the disk writes. Where it is
// expensive, it grows with the processor time that producers leave unused.
func (s *Store) runCacheGrowth(ctx context.Context) {
	pace := growthPace{read: s.readLoad}
	var rested <-chan struct{} // not nil while GrowCache must wait
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.cache.Crowded():
			s.KeepUnread()
		case <-rested:
			rested = nil
		}
		for rested == nil && ctx.Err() == nil {
			began := s.o.Clock.Mono()
			if wait := pace.wait(began); wait > 0 {
				rested = s.after(wait)
			} else if s.GrowCache() {
				pace.worked(s.o.Clock.Mono() - began)
				s.KeepUnread() // this loop can last for as long as producers write
			} else {
				break
			}
		}
	}
}
