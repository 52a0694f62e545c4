package store

import "slices"

// Rewriting configures when files are rewritten. The zero value selects the defaults.
type Rewriting struct {
	// ShortRun is the average run length, in bytes, below which a level 0 file is worth
	// rewriting, because readers of old data would need many small reads. Default 32 KiB.
	ShortRun int64
	// MinFiles is how many files of short runs must accumulate before a rewrite, so that the
	// rewrite produces long contiguous ranges per partition. MaxFiles bounds the files of one
	// rewrite. Defaults 4 and 8.
	MinFiles, MaxFiles int
	// MaxDebt is the total size, in bytes, of the files awaiting a rewrite at which Health.Debt
	// reaches 1. Default 1 GiB.
	MaxDebt int64
	// OwnFile is the size in bytes from which a partition's records get their own output file
	// in a rewrite. Default 8 MiB.
	OwnFile int64
	// CompactChunk is the bytes of records that compaction replaces at a time, and thus
	// roughly the free space that it needs. Default 256 MiB.
	CompactChunk int64
}

func (r *Rewriting) defaults() {
	set := func(v *int64, def int64) {
		if *v == 0 {
			*v = def
		}
	}
	set(&r.ShortRun, 32<<10)
	set(&r.MaxDebt, 1<<30)
	set(&r.OwnFile, 8<<20)
	set(&r.CompactChunk, 256<<20)
	if r.MinFiles == 0 {
		r.MinFiles = 4
	}
	if r.MaxFiles == 0 {
		r.MaxFiles = 8
	}
}

// candidate describes a file for rewrite planning. Sizes are in bytes.
type candidate struct {
	level   uint8
	size    int64 // on disk
	live    int64 // of live bodies, including settled records
	settled int64
	runs    int64
	ready   bool // it may be rewritten now
}

// dead reports whether less than half of the file is live.
func (c *candidate) dead() bool { return 2*c.wanted() < c.size }

// wanted estimates the bytes that a rewrite would write.
func (c *candidate) wanted() int64 { return max(c.live-c.settled, 0) }

// short reports whether the file's runs are too short to be read efficiently. That never
// applies to a level 1 file, which stores each partition's runs contiguously.
func (c *candidate) short(r *Rewriting) bool {
	return c.level == 0 && c.runs > 0 && c.live/c.runs < r.ShortRun
}

// plan chooses up to MaxFiles files for the next rewrite, oldest first. Files without
// live data need no rewrite.
func (r *Rewriting) plan(files []candidate) (chosen []int) {
	short, dead := 0, 0
	var size int64
	for i := range files {
		f := &files[i]
		isDead, isShort := f.dead(), f.short(r)
		if f.live <= 0 || !f.ready || !isDead && !isShort {
			continue
		}
		if isDead {
			dead++
		} else {
			short++
		}
		if len(chosen) < r.MaxFiles && (len(chosen) == 0 || size+f.wanted() <= rewriteBytes) {
			size += f.wanted()
			chosen = append(chosen, i)
		}
	}
	if dead == 0 && short < r.MinFiles {
		return nil
	}
	return slices.Clip(chosen)
}

// fitting returns the chosen files if their rewrite takes at most room bytes. Otherwise it returns as many
// mostly dead files as fit, whose rewrite makes room for the next.
func fitting(files []candidate, chosen []int, room int64) (fewer []int) {
	var size int64
	for _, i := range chosen {
		size += files[i].wanted()
	}
	if size <= room {
		return chosen
	}
	for i := range files {
		if f := &files[i]; f.live > 0 && f.ready && f.dead() && f.wanted() <= room && len(fewer) < len(chosen) {
			fewer, room = append(fewer, i), room-f.wanted()
		}
	}
	return fewer
}

// debt returns the size of the files worth rewriting as a fraction of MaxDebt, not
// counting those still accumulating toward MinFiles.
func (r *Rewriting) debt(files []candidate) float64 {
	var short, dead int64
	waiting := 0
	for i := range files {
		f := &files[i]
		switch {
		case f.live <= 0:
		case f.dead():
			dead += f.size
		case f.short(r):
			waiting++
			if waiting >= r.MinFiles {
				short += f.size
			}
		}
	}
	return float64(short+dead) / float64(r.MaxDebt)
}
