package pgsink

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/lib/murmur"
)

// When a topic gets more partitions, keys move between them, and a row's older change could be written after a newer
// one. A sink that has known the topic with fewer partitions therefore writes its captured rows in the source's order.
// A sink that has not can tell only from the keys of the old records, which may be too late. It then warns (ADR 78).

// replaces reports whether a change overwrites or deletes a captured row.
func (c *change) replaces() bool {
	return c.layout != nil && c.captured && c.action != Insert && c.action != Truncate && c.record.Raw.Key != nil
}

// hasGrown reports whether a partition's topic has grown since the sink first read it.
func (w *writer) hasGrown(input int) bool {
	return w.firstCounts[input] < w.partitions[input].Count
}

// movedTo returns the partition that has the later changes of a row, and true, if the change seems to be from a time
// when its topic had fewer partitions than below.
func (w *writer) movedTo(c *change, below int32) (int32, bool) {
	p := &w.partitions[c.record.Input]
	if !c.replaces() || p.Count < 2 {
		return 0, false
	}
	hash := murmur.Sum(c.record.Raw.Key)
	home := int32(hash % uint32(p.Count))
	for count := p.Number + 1; home != p.Number && count < below; count++ {
		if int32(hash%uint32(count)) == p.Number {
			return home, true
		}
	}
	return 0, false
}

// needsOrder reports whether a change must be written in the source's order.
func (w *writer) needsOrder(c change) bool {
	if isLinked(c) || c.replaces() && w.hasGrown(c.record.Input) {
		return true
	}
	_, moved := w.movedTo(&c, w.partitions[c.record.Input].Count)
	return moved
}

// checkOvertaken warns if a later change of the same row may be written before a change.
func (o *orderedWriter) checkOvertaken(c *queued) {
	p := &o.partitions[c.record.Input]
	number, moved := o.movedTo(&c.change, p.Count)
	if !moved || o.warned {
		return
	}
	const advice = "run polylog connector snapshot for the source, look for deleted rows in the copy, and restart this connector"
	switch home := slices.IndexFunc(o.partitions, func(q plugin.Partition) bool { return q.Number == number && q.Topic == p.Topic }); {
	case home < 0:
	case o.hasGrown(c.record.Input) && c.origin.precedes(o.written[home]): // it has let others go ahead, or was late
	default: // it may have been overtaken before the sink kept the order
		_, unforeseen := o.movedTo(&c.change, o.firstCounts[c.record.Input])
		if !unforeseen || o.began[home].Last.ID.Time <= c.record.EntryID.Time {
			return
		}
	}
	o.warned = true
	o.ordering.Warn(fmt.Errorf("partitions were added to %q, so the copy may have got a row's older change after a newer one: %s", p.Topic, advice))
}
