package connect

import "slices"

// inFlight has the offsets of one partition that a sink has received, and has neither written nor rejected. It
// holds them as ascending ranges, so that a sink with large files needs little memory.
type inFlight []offsetRange

// offsetRange has the offsets from start on and below end.
type offsetRange struct{ start, end int64 }

// add adds an offset that is higher than all others.
func (f *inFlight) add(offset int64) {
	if n := len(*f); n > 0 && (*f)[n-1].end == offset {
		(*f)[n-1].end++
	} else {
		*f = append(*f, offsetRange{offset, offset + 1})
	}
}

// remove removes the offsets from start on and below end, and returns how many there were.
func (f *inFlight) remove(start, end int64) (count int64) {
	all := *f
	first, _ := slices.BinarySearchFunc(all, start, func(r offsetRange, start int64) int {
		if r.end <= start {
			return -1
		}
		return 1
	})
	last, rest := first, make([]offsetRange, 0, 2)
	for ; last < len(all) && all[last].start < end; last++ {
		r := all[last]
		count += min(r.end, end) - max(r.start, start)
		if r.start < start {
			rest = append(rest, offsetRange{r.start, start})
		}
		if r.end > end {
			rest = append(rest, offsetRange{end, r.end})
		}
	}
	*f = slices.Replace(all, first, last, rest...)
	return count
}
