package store

import (
	"cmp"

	"github.com/polylog-mq/polylog/internal/store/wal"
)

// sizing holds the amounts of disk space that the store uses beside live records. The defaults add up
// to more than a small disk has, which would then stay full although all its records were deleted.
type sizing struct {
	small   bool  // the WAL's disk is smaller than smallDiskBytes
	spares  int   // wal.Options.PoolMax
	ballast int64 // size of a new ballast file
	dead    int64 // reclaimable bytes that trigger a checkpoint
	log     int64 // how far back in the WAL a group keeps entries for other members, in bytes
	// sizing.existing holds the sizes of the WAL files that Open found on a small disk, by number.
	// They may have been written with another Options.WALFileSize.
	existing map[wal.FileNum]int64
}

func defaultSizing() sizing { return sizing{ballast: ballastBytes, dead: deadBytes, log: maxLogBytes} }

// fitDisks returns the sizing for the disks of a claimed data directory. For a small disk it also
// lowers o.WALFileSize and o.CheckpointBytes.
func (o *Options) fitDisks() sizing {
	z := defaultSizing()
	z.ballast = min(z.ballast, max(o.diskSize(stateName)/ballastShare&^(wal.PageSize-1), checkpointRoom))
	total := o.diskSize(walName)
	if total >= smallDiskBytes {
		return z
	}
	if total < minDiskBytes {
		o.Logger.Warn("the disk is too small: records may be refused even after all are deleted; move the data folder to a larger disk",
			"dir", o.Dir, "total-bytes", total, "minimum-bytes", minDiskBytes)
	}
	for o.WALFileSize > max(total/smallFileShare, minFileBytes) {
		o.WALFileSize /= 2
	}
	o.CheckpointBytes = min(o.CheckpointBytes, smallCheckpointFiles*o.WALFileSize)
	z.small, z.spares, z.dead, z.log = true, smallSpares, o.WALFileSize, smallLogFiles*o.WALFileSize
	return z
}

// diskSize returns the size of the disk that holds a folder of the data directory, or roomUnknown.
func (o *Options) diskSize(folder string) int64 {
	u, err := o.FS.GetDiskUsage(o.FS.PathJoin(o.Dir, folder))
	if err != nil || u.TotalBytes == 0 {
		return roomUnknown
	}
	return int64(min(u.TotalBytes, roomUnknown))
}

// measureWALFiles fills sizing.existing. Recovery reports the files that cannot be read.
func (s *Store) measureWALFiles(have []wal.FileNum) {
	if !s.sizing.small {
		return
	}
	s.sizing.existing = map[wal.FileNum]int64{}
	for _, n := range have {
		if info, err := s.o.FS.Stat(wal.FilePath(s.o.FS, s.walDir(), n)); err == nil {
			s.sizing.existing[n] = info.Size()
		}
	}
}

// walFileSize estimates the disk space of a WAL file.
func (s *Store) walFileSize(n wal.FileNum) int64 {
	return cmp.Or(s.sizing.existing[n], s.o.WALFileSize)
}
