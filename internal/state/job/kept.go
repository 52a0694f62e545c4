package job

import (
	"bytes"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// Kept says that a commit's position repeats Length bytes of the task's previous one, which start at From. They
// belong before the byte At of the logged position. It keeps the commits short if a large position changes little.
type Kept struct{ From, Length, At int }

const (
	// leastKept is the length from which leaving bytes out is worth the copy at each replica.
	leastKept = 512
	// Shorten looks for probes runs of probeBytes.
	probes     = 3
	probeBytes = 64
)

// Shorten removes a long run of bytes that a position shares with the previous one, in place. Kept is zero if
// it has found none.
func Shorten(position, previous []byte) (_ []byte, best Kept) {
	for n := 1; n <= probes && len(position) >= leastKept; n++ {
		at := len(position) * n / (probes + 1)
		if at >= best.At && at < best.At+best.Length {
			continue
		}
		// Content may repeat, so look where the run would be if only one end of the position had changed.
		probe := position[at : at+probeBytes]
		for _, from := range [...]int{at, at + len(previous) - len(position), bytes.Index(previous, probe)} {
			if k := sharedRun(position, previous, at, from); k.Length > best.Length {
				best = k
			}
		}
	}
	if best.Length < leastKept {
		return position, Kept{}
	}
	return append(position[:best.At], position[best.At+best.Length:]...), best
}

// sharedRun returns the equal bytes around position[at] and previous[from].
func sharedRun(position, previous []byte, at, from int) Kept {
	if from < 0 || from >= len(previous) {
		return Kept{}
	}
	k := Kept{From: from, At: at}
	for k.At > 0 && k.From > 0 && position[k.At-1] == previous[k.From-1] {
		k = Kept{k.From - 1, k.Length + 1, k.At - 1}
	}
	for k.At+k.Length < len(position) && k.From+k.Length < len(previous) && position[k.At+k.Length] == previous[k.From+k.Length] {
		k.Length++
	}
	return k
}

// restore is the inverse of Shorten. It changes neither argument, and returns false if k does not fit them.
func (k Kept) restore(short, previous []byte) ([]byte, bool) {
	switch {
	case k == Kept{}:
		return short, true
	case k.At > len(short) || k.From+k.Length > len(previous) || len(short)+k.Length > MaxPositionBytes:
		return nil, false
	}
	return slices.Concat(short[:k.At], previous[k.From:k.From+k.Length], short[k.At:]), true
}

func (k Kept) appendTo(dst []byte) []byte {
	for _, n := range [...]int{k.From, k.Length, k.At} {
		dst = codec.AppendUvarint(dst, uint(n))
	}
	return dst
}

func readKept(r *codec.Reader) Kept {
	return Kept{int(r.Uvarint(MaxPositionBytes)), int(r.Uvarint(MaxPositionBytes)), int(r.Uvarint(MaxPositionBytes))}
}
