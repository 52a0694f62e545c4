package wal

import (
	"cmp"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// heads holds the last written hard state of each group, sorted by group. The next file starts
// with them.
type heads []head

type head struct {
	frame Frame // the hard state frame, without its body
	body  [MaxHardState]byte
	n     int
}

func (hs heads) find(g record.ShardID) (int, bool) {
	return slices.BinarySearchFunc(hs, g, func(h head, g record.ShardID) int { return cmp.Compare(h.frame.Group, g) })
}

// set remembers a hard state; one without a body forgets its group.
func (hs *heads) set(f *Frame) {
	i, ok := hs.find(f.Group)
	if len(f.Body) == 0 {
		if ok {
			*hs = slices.Delete(*hs, i, i+1)
		}
		return
	}
	if !ok {
		*hs = slices.Insert(*hs, i, head{})
	}
	h := &(*hs)[i]
	h.frame, h.n = *f, copy(h.body[:], f.Body)
	h.frame.Body = nil
}

// get returns the i-th hard state, whose body lies in hs.
func (hs heads) get(i int) Frame {
	f := hs[i].frame
	f.Body = hs[i].body[:hs[i].n]
	return f
}

// headSize returns the maximum size of a file's head with hard states for the given number of
// groups.
func headSize(groups int) int64 { return headerSize + int64(groups)*FrameSize(MaxHardState) }

// maxGroups returns how many groups fit into a file's head, which must take less than half of
// the file.
func maxGroups(fileSize int64) int {
	room := fileSize/2 - 2*headerSize - endRoom
	return min(MaxGroups, int(room/FrameSize(MaxHardState)))
}
