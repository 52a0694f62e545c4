package lease

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// Records are immutable, so the annotations that a consumer adds when it returns a record are kept in
// the set until the record is settled. They are logged in the report that has the consumer's outcome,
// or in an earlier one. The leader enforces MaxShardAnnotations, so apply does not depend on that limit.

// Annotated is the annotations of one record. It is immutable.
type Annotated struct {
	// ID is the lease whose holder set the annotations. Its partition is not logged.
	ID
	// Data is opaque. If it is empty, the record has no annotations any more.
	Data []byte
}

// size returns what x, which may be nil, counts against MaxShardAnnotations.
func (x *Annotated) size() int {
	if x == nil || len(x.Data) == 0 {
		return 0
	}
	return len(x.Data) + annotationOverhead
}

func (x *Annotated) data() []byte {
	if x == nil {
		return nil
	}
	return x.Data
}

func (s *Set) findAnnotated(o record.Offset) (int, bool) {
	return slices.BinarySearchFunc(s.annotated, o, func(x *Annotated, o record.Offset) int { return cmp.Compare(x.Offset, o) })
}

func (s *Set) annotatedAt(o record.Offset) *Annotated {
	if i, ok := s.findAnnotated(o); ok {
		return s.annotated[i]
	}
	return nil
}

// Annotations returns the logged annotations of a record, or nil. The bytes never change.
func (s *Set) Annotations(o record.Offset) []byte { return s.annotatedAt(o).data() }

// AnnotationBytes returns what the annotations of all sets count against MaxShardAnnotations.
func (s *State) AnnotationBytes() int { return s.annotationBytes }

// annotate replaces the annotations of an unsettled record.
func (s *State) annotate(set *Set, x *Annotated) {
	if len(x.Data) == 0 {
		s.dropAnnotations(set, x.Offset, x.Offset)
		return
	}
	if x.Offset >= set.next || set.Settled(x.Offset) {
		return
	}
	page.Touch(s.pages, pageKey{pageAnnotations, set.id, uint64(x.Offset)})
	i, ok := set.findAnnotated(x.Offset)
	if !ok {
		set.annotated = slices.Insert(set.annotated, i, nil)
	}
	s.annotationBytes += x.size() - set.annotated[i].size()
	set.annotated[i] = x
}

// dropAnnotations removes the annotations of the offsets [lo, hi].
func (s *State) dropAnnotations(set *Set, lo, hi record.Offset) {
	if len(set.annotated) == 0 {
		return
	}
	from, _ := set.findAnnotated(lo)
	to := from
	for ; to < len(set.annotated) && set.annotated[to].Offset <= hi; to++ {
		page.Touch(s.pages, pageKey{pageAnnotations, set.id, uint64(set.annotated[to].Offset)})
		s.annotationBytes -= set.annotated[to].size()
	}
	set.annotated = slices.Delete(set.annotated, from, to)
	if len(set.annotated) == 0 {
		set.annotated = nil
	}
}

// Annotations is Set.Annotations, including the changes that are not applied yet.
func (d *Dispatcher) Annotations(o record.Offset) []byte {
	if len(d.annotating) == 0 && len(d.set.annotated) == 0 {
		return nil
	}
	return d.annotatedAt(o).data()
}

func (d *Dispatcher) annotatedAt(o record.Offset) *Annotated {
	return cmp.Or(d.annotating[o], d.set.annotatedAt(o))
}

// Annotate replaces the annotations of a record that the holder is about to settle, and retains data.
// It ignores a lease that the holder lacks. used is the shard's total, including unapplied changes.
// Annotate reports false, and changes nothing, if that total would grow beyond MaxShardAnnotations.
func (d *Dispatcher) Annotate(h *Holder, id ID, data []byte, used int) bool {
	x, old := &Annotated{id, data}, d.annotatedAt(id.Offset)
	switch {
	case d.slotOf(h, id) == 0:
		return true
	case old != nil && old.Compare(id) >= 0: // a committed outcome is being repeated to a new leader
		return true
	case x.size() > 0 && used-old.size()+x.size() > MaxShardAnnotations:
		return false
	}
	if d.annotating == nil {
		d.annotating = map[record.Offset]*Annotated{}
	}
	d.annotating[id.Offset] = x
	d.unreported.Annotated = append(d.unreported.Annotated, x)
	d.unreported.annotationBytes += x.size()
	return true
}

// UnreportedAnnotationBytes is Change.AnnotationBytes for the decisions that Take has not returned yet.
func (d *Dispatcher) UnreportedAnnotationBytes() int { return d.unreported.annotationBytes }

// AnnotationBytes returns the most that a change from Take adds to State.AnnotationBytes.
func (c *Change) AnnotationBytes() int { return c.annotationBytes }

// takeAnnotations moves unreported annotations to c, until they count as limit items.
func (d *Dispatcher) takeAnnotations(c *Change, limit int) {
	n := 0
	for ; n < len(d.unreported.Annotated) && n+c.annotationBytes/annotationBytesPerItem < limit; n++ {
		c.annotationBytes += d.unreported.Annotated[n].size()
	}
	c.Annotated = cut(&d.unreported.Annotated, n)
	d.unreported.annotationBytes -= c.annotationBytes
}

// annotationsApplied forgets the annotations of an applied change, which the set now has.
func (d *Dispatcher) annotationsApplied(c *Change) {
	for _, x := range c.Annotated {
		if d.annotating[x.Offset] == x {
			delete(d.annotating, x.Offset)
		}
	}
	if len(d.annotating) == 0 {
		d.annotating = nil
	}
}

func (c *Report) hasAnnotations() bool {
	return slices.ContainsFunc(c.Changes, func(x Change) bool { return len(x.Annotated) > 0 })
}

// appendAnnotations appends the part of a kindAnnotated command that follows the inner report.
func (c *Report) appendAnnotations(dst []byte) []byte {
	for i := range c.Changes {
		dst = codec.AppendUvarint(dst, uint(len(c.Changes[i].Annotated)))
		for _, x := range c.Changes[i].Annotated {
			dst = x.encode(codec.AppendVarint(dst, x.Offset))
		}
	}
	return dst
}

// annotatedReport reads a kindAnnotated command.
func (r *reader) annotatedReport() *Report {
	c := r.report(r.Byte())
	for i := range c.Changes {
		for range r.Count(maxItems, 4) {
			c.Changes[i].Annotated = append(c.Changes[i].Annotated, r.annotated(r.offset()))
		}
	}
	if !c.hasAnnotations() {
		r.Fail("report kind %d", kindAnnotated)
	}
	return c
}

func (x *Annotated) encode(dst []byte) []byte {
	return codec.AppendBytes(codec.AppendUvarint(codec.AppendUvarint(dst, x.Term), x.Counter), x.Data)
}

// annotated reads what encode wrote.
func (r *reader) annotated(o record.Offset) *Annotated {
	id := ID{Offset: o, Term: record.Term(r.Uvarint(math.MaxUint64)), Counter: r.Uvarint(math.MaxUint64)}
	return &Annotated{id, slices.Clone(r.Bytes(MaxAnnotations))}
}

// restoreAnnotations attaches the restored annotations to their sets, whose chunks must be restored.
func (s *State) restoreAnnotations() error {
	for _, k := range sortedPages(s.restoring.annotated) {
		set, x := s.sets[k.id], s.restoring.annotated[k]
		if set == nil || x.Offset >= set.next || set.Settled(x.Offset) || len(x.Data) == 0 {
			return fmt.Errorf("restoring the lease sets: %w: annotations of partition %d", codec.ErrMalformed, k.id)
		}
		set.annotated = append(set.annotated, x)
		s.annotationBytes += x.size()
	}
	return nil
}
