package tier

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// Index holds the objects of one data shard. It is not safe for concurrent use.
type Index struct {
	// live has no empty lists. An element is never changed, so that readers can keep a list.
	live     map[record.PartitionID][]Object
	begun    map[uint64]Object
	released map[uint64]Released
	pages    *page.Set[indexPage]
}

// NewIndex returns an index without objects.
func NewIndex() *Index {
	x := &Index{live: map[record.PartitionID][]Object{}, begun: map[uint64]Object{}, released: map[uint64]Released{}}
	x.pages = page.New(x.encodePage)
	return x
}

// Entry identifies the log entry that is being applied.
type Entry struct {
	Index record.Index
	Now   record.LogTime
}

// Log is the state of a partition that decides whether an object may be added.
type Log struct {
	Start, LastStable record.Offset
	// Compact is set while the topic is compacted. The records below CompactedBelow may have been
	// compacted.
	Compact        bool
	CompactedBelow record.Offset
}

// Logs returns the state of a partition, and false if the shard does not have the partition.
type Logs func(record.PartitionID) (Log, bool)

// Objects returns a partition's live objects in offset order. The result never changes, and may be
// passed to other goroutines.
func (x *Index) Objects(p record.PartitionID) []Object { return slices.Clip(x.live[p]) }

// End returns the offset after the last of a partition's objects, or 0 if the list is empty.
func End(objects []Object) record.Offset {
	if len(objects) == 0 {
		return 0
	}
	return objects[len(objects)-1].Last + 1
}

// Find returns the position of the first of a partition's objects that ends at offset o or later,
// or len(objects) if there is none.
func Find(objects []Object, o record.Offset) int {
	i, _ := slices.BinarySearchFunc(objects, o, func(x Object, o record.Offset) int { return cmp.Compare(x.Last, o) })
	return i
}

// Partitions returns the partitions that have live objects, in ascending order.
func (x *Index) Partitions() []record.PartitionID { return slices.Sorted(maps.Keys(x.live)) }

// Begun returns the uploads in progress, ordered by name. Only Timeline, Name and Partition are set.
func (x *Index) Begun() []Object {
	return slices.SortedFunc(maps.Values(x.begun), func(a, b Object) int { return cmp.Compare(a.Name, b.Name) })
}

// Released returns the released objects, oldest first.
func (x *Index) Released() []Released {
	return slices.SortedFunc(maps.Values(x.released), func(a, b Released) int {
		return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Name, b.Name))
	})
}

// ReleasedCount returns the number of released objects.
func (x *Index) ReleasedCount() int { return len(x.released) }

// Apply applies a command. After ErrStale nothing has changed; after ErrRefused the object of an
// Add is released.
func (x *Index) Apply(e Entry, cmd Command, logs Logs) error {
	switch cmd := cmd.(type) {
	case *Begin:
		return x.begin(cmd.object())
	case *Add:
		return x.add(e, &cmd.Object, logs)
	case *Abort:
		o, ok := x.begun[cmd.Name]
		if !ok {
			return notBegun(cmd.Name)
		}
		x.endUpload(o.Name)
		x.release(e, &o)
	case *Deleted:
		for _, name := range cmd.Names {
			if _, ok := x.released[name]; ok {
				page.Touch(x.pages, indexPage{kind: pageReleased, id: name})
				delete(x.released, name)
			}
		}
	}
	return nil
}

func notBegun(name uint64) error {
	return fmt.Errorf("%w: no upload of %016x is in progress", ErrStale, name)
}

// begin refuses a name that is in use, because aborting the upload would release a live object.
func (x *Index) begin(o Object) error {
	_, begun := x.begun[o.Name]
	_, released := x.released[o.Name]
	if begun || released || slices.ContainsFunc(x.live[o.Partition], func(l Object) bool { return l.Name == o.Name }) {
		return fmt.Errorf("%w: the name %016x is in use", ErrStale, o.Name)
	}
	page.Touch(x.pages, indexPage{kind: pageBegun, id: o.Name})
	x.begun[o.Name] = o
	return nil
}

func (x *Index) endUpload(name uint64) {
	page.Touch(x.pages, indexPage{kind: pageBegun, id: name})
	delete(x.begun, name)
}

func (x *Index) add(e Entry, o *Object, logs Logs) error {
	begun, ok := x.begun[o.Name]
	if (!ok || begun.Timeline != o.Timeline || begun.Partition != o.Partition) && !fault.On(fault.AddAfterAbort) {
		return notBegun(o.Name)
	}
	x.endUpload(o.Name)
	reason := "the partition was deleted"
	if l, ok := logs(o.Partition); ok {
		x.Trim(e, o.Partition, l.Start) // this entry may have raised the log start offset
		reason = misfit(o, &l, End(x.live[o.Partition]))
	}
	if reason != "" {
		x.release(e, o)
		return fmt.Errorf("%w: %s", ErrRefused, reason)
	}
	page.Touch(x.pages, livePage(o))
	x.live[o.Partition] = append(x.live[o.Partition], *o)
	return nil
}

// misfit returns why an object cannot follow a partition's tiered end, or "" if it can.
func misfit(o *Object, l *Log, end record.Offset) string {
	switch {
	case l.Compact || max(o.First, l.Start) < l.CompactedBelow:
		return "the records are compacted" // members compact differently, so no copy is valid for all
	case o.Last < o.First || o.Last >= l.LastStable:
		return "the records are not stable"
	case o.Last < l.Start:
		return "the records were deleted"
	case end > 0 && o.First != end, end == 0 && o.First > l.Start:
		return "it does not continue the tiered records"
	}
	return ""
}

// Trim releases the objects of a partition that end below its log start offset, and reports
// whether there were any. For a dropped partition, pass the largest offset.
func (x *Index) Trim(e Entry, p record.PartitionID, start record.Offset) bool {
	objects := x.live[p]
	n := Find(objects, start)
	if n == 0 {
		return false
	}
	for i := range objects[:n] {
		page.Touch(x.pages, livePage(&objects[i]))
		x.release(e, &objects[i])
	}
	x.live[p] = objects[n:]
	if n == len(objects) {
		delete(x.live, p)
	}
	return true
}

func (x *Index) release(e Entry, o *Object) {
	page.Touch(x.pages, indexPage{kind: pageReleased, id: o.Name})
	x.released[o.Name] = Released{*o, e.Index, e.Now}
}
