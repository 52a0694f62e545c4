package redisstream

import (
	"cmp"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// Group is a group of one partition. It belongs to the loop of the shard.
type Group struct {
	number         uint64 // unique within the shard, never reused
	partition      record.PartitionID
	name           string
	position       Position
	missed         Missed
	repeatedTo     record.Offset // follows the last trimmed entry that Repeat has counted; such entries stay pending
	consumers      []*Consumer   // by number
	byName         map[string]*Consumer
	last           uint32 // number of the newest consumer
	pendingEntries pendingEntries
	turns          int64 // see PendingEntry.turn
	state          *State
	whole          bool // set once the group's own page has been restored
}

// Position is how far a group has read.
type Position struct {
	// ID is the last delivered entry id, or the id that the group was set to. No entry below
	// offset Next has a higher id.
	ID   record.EntryID
	Next record.Offset
	// Read is how many entries the group has read since the log was created, or -1 if unknown.
	Read int64
}

// Consumer is a named reader in a group.
type Consumer struct {
	number         uint32
	name           string
	seen           record.LogTime // time of its last request
	active         record.LogTime // when it last received entries, or 0
	pendingEntries int
}

// Name returns the group's name.
func (g *Group) Name() string { return g.name }

// Position returns how far the group has read.
func (g *Group) Position() Position { return g.position }

// Pending returns the number of pending entries.
func (g *Group) Pending() int { return g.pendingEntries.n }

// Consumers returns the group's consumers, sorted by name.
func (g *Group) Consumers() []*Consumer {
	list := slices.Clone(g.consumers)
	slices.SortFunc(list, func(a, b *Consumer) int { return cmp.Compare(a.name, b.name) })
	return list
}

// Consumer returns the consumer of a name, nil if there is none.
func (g *Group) Consumer(name string) *Consumer { return g.byName[name] }

// Name returns the consumer's name.
func (c *Consumer) Name() string { return c.name }

// Seen returns the time of the consumer's last request.
func (c *Consumer) Seen() record.LogTime { return c.seen }

// Active returns when the consumer last received entries, or 0 if it never has.
func (c *Consumer) Active() record.LogTime { return c.active }

// Pending returns how many entries the consumer has.
func (c *Consumer) Pending() int { return c.pendingEntries }

// Released returns how many pending entries have no consumer.
func (g *Group) Released() int {
	n := g.pendingEntries.n
	for _, c := range g.consumers {
		n -= c.pendingEntries
	}
	return n
}

// List returns the first n pending entries that match a filter, ordered by id.
func (g *Group) List(f Filter, n int) (list []PendingEntry) {
	if f.Of != nil {
		n = min(n, f.Of.pendingEntries)
	}
	if n <= 0 {
		return nil
	}
	for l := range g.pendingEntries.all(f) {
		list = append(list, *l)
		if len(list) == n {
			break
		}
	}
	return list
}

// Owner returns the name of a pending entry's consumer, or "" if the entry is released.
func (g *Group) Owner(l *PendingEntry) string {
	if c := g.numbered(l.Consumer); c != nil {
		return c.name
	}
	return ""
}

// IdleSince returns the delivery time of the pending entry that Reclaim would take first, or
// false if there is none.
func (g *Group) IdleSince(log Log) (record.LogTime, bool) {
	if list := g.pendingEntries.oldest(log, math.MaxInt64, 1); len(list) > 0 {
		return list[0].Delivered, true
	}
	return 0, false
}

// numbered returns the consumer with number n, or nil if n is 0.
func (g *Group) numbered(n uint32) *Consumer {
	i, ok := slices.BinarySearchFunc(g.consumers, n, func(c *Consumer, n uint32) int { return cmp.Compare(c.number, n) })
	if !ok {
		return nil
	}
	return g.consumers[i]
}

// assign assigns a pending entry to consumer c, or releases it if c is nil, and returns the
// updated entry. Any previous owner loses it. The caller has called g.touch.
func (g *Group) assign(c *Consumer, l PendingEntry) PendingEntry {
	g.turns++
	l.turn, l.Consumer = g.turns, 0
	if c != nil {
		l.Consumer = c.number
		c.pendingEntries++
	}
	was, _ := g.pendingEntries.put(l)
	g.disown(was.Consumer)
	return l
}

// settle removes and returns a pending entry; ok is false if the entry was not pending.
func (g *Group) settle(id record.EntryID) (was PendingEntry, ok bool) {
	was, ok = g.pendingEntries.remove(id)
	g.disown(was.Consumer)
	return was, ok
}

// disown decrements the pending count of the numbered consumer, unless the number is 0.
func (g *Group) disown(consumer uint32) {
	if consumer != 0 {
		g.numbered(consumer).pendingEntries--
	}
}

// First returns the lowest pending id, or zero if nothing is pending.
func (g *Group) First() record.EntryID {
	if g.pendingEntries.n == 0 {
		return record.EntryID{}
	}
	return g.pendingEntries.pages[0].firstID
}

// Last returns the highest pending id, or zero if nothing is pending.
func (g *Group) Last() record.EntryID {
	if g.pendingEntries.n == 0 {
		return record.EntryID{}
	}
	list := g.pendingEntries.open(len(g.pendingEntries.pages) - 1)
	return list[len(list)-1].ID
}
