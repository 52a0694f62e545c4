package sim

import (
	"math/rand/v2"
	"slices"
)

// sector is the unit in which unsynced data survives a crash or is lost.
const sector = 512

// inode holds a file's content, and the data needed to undo the writes since its last sync.
type inode struct {
	data []byte
	// f.shared is set if an inode of another disk uses the same data slice, which must then be
	// copied before a write. Sharing pays because most files never change between two crashes.
	shared bool
	synced int    // length of the file at the last sync
	dirty  []span // written since the last sync, in order
	// f.replaced lists the unsynced writes that overwrote synced bytes, and f.undo holds the
	// overwritten bytes.
	replaced  []span
	undo      []byte
	reserved  int64
	uncounted bool // see disk.used
}

type span struct{ from, to int }

// size returns the disk space that the file takes.
func (f *inode) size() int64 {
	if f.uncounted {
		return 0
	}
	return max(int64(len(f.data)), f.reserved)
}

// unshare copies f.data if another inode shares it, so that it can be modified.
func (f *inode) unshare() {
	if f.shared {
		f.data, f.shared = slices.Clone(f.data), false
	}
}

func (f *inode) write(p []byte, off int) {
	f.unshare()
	end := off + len(p)
	if to := min(end, f.synced); off < to {
		f.replaced = append(f.replaced, span{off, to})
		f.undo = append(f.undo, f.data[off:to]...)
	}
	if end > cap(f.data) {
		f.data = append(make([]byte, 0, max(end, 2*cap(f.data))), f.data...)
	}
	if off > len(f.data) {
		f.data = append(f.data, make([]byte, off-len(f.data))...)
	}
	f.data = append(f.data, p[copy(f.data[off:], p):]...)
	if n := len(f.dirty); n > 0 && f.dirty[n-1].to == off {
		f.dirty[n-1].to = end
	} else {
		f.dirty = append(f.dirty, span{off, end})
	}
}

func (f *inode) sync() {
	f.synced = len(f.data)
	f.dirty, f.replaced, f.undo = f.dirty[:0], f.replaced[:0], f.undo[:0]
}

// clone returns an independent copy, in which unsynced writes are still unsynced.
func (f *inode) clone() *inode {
	f.shared = true
	c := *f
	c.dirty, c.replaced, c.undo = slices.Clone(f.dirty), slices.Clone(f.replaced), slices.Clone(f.undo)
	return &c
}

// crash returns the file after a power cut: the synced data, and each unsynced sector with the
// given probability. If a write that extended the file is lost and a later write survives, the
// lost range reads as zeros.
func (f *inode) crash(rng *rand.Rand, chance float64) *inode {
	if len(f.dirty) == 0 {
		return f.clone()
	}
	b, undo := slices.Clone(f.data[:f.synced]), f.undo
	for _, s := range slices.Backward(f.replaced) {
		rest := len(undo) - (s.to - s.from)
		copy(b[s.from:], undo[rest:])
		undo = undo[:rest]
	}
	for _, s := range f.dirty {
		for at := s.from - s.from%sector; at < s.to; at += sector {
			if rng.Float64() >= chance {
				continue
			}
			from, to := max(at, s.from), min(at+sector, s.to)
			if to > len(b) {
				b = append(b, make([]byte, to-len(b))...)
			}
			copy(b[from:to], f.data[from:to])
		}
	}
	return &inode{data: b, synced: len(b), reserved: f.reserved, uncounted: f.uncounted}
}
