package tier

import (
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// RewindTime follows log time back to now: no object was released later than that.
func (x *Index) RewindTime(now record.LogTime) {
	for _, name := range slices.Sorted(maps.Keys(x.released)) {
		if o := x.released[name]; o.At > now {
			x.release(Entry{o.Index, now}, &o.Object)
		}
	}
}
