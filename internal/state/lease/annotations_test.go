package lease

import (
	"encoding/hex"
	"fmt"
	"strings"
	"testing"
)

// annotate runs "annotate HOLDER OFFSET [data=TEXT] [room=BYTES]". room is what the shard's limit leaves.
func (h *harness) annotate(w []string) string {
	used := MaxShardAnnotations - int(number(w, "room", MaxShardAnnotations))
	if !h.d.Annotate(h.holders[w[1]], h.leases[w[1]+w[2]], []byte(word(w, "data")), used) {
		return "no room\n"
	}
	return ""
}

// annotations lists the logged annotations.
func (h *harness) annotations() string {
	var out strings.Builder
	for _, x := range h.set.annotated {
		fmt.Fprintf(&out, "%d has %s, ", x.Offset, x.Data)
	}
	return fmt.Sprintf("%s%d bytes\n", &out, h.s.AnnotationBytes())
}

func (h *harness) runAll(lines ...string) {
	for _, line := range lines {
		h.run(strings.Fields(line))
	}
}

// An outcome whose answer was lost is repeated to the next leader, after another consumer's.
func TestRepeatedOutcomeKeepsNewerAnnotations(t *testing.T) {
	h := &harness{t: t}
	h.runAll("queue", "append", "consumer a", "commit", "deliver", "annotate a 0 data=old", "release a 0")
	first, holder := h.leases["a0"], &Holder{}
	h.runAll("deliver", "annotate a 0 data=new", "release a 0", "commit", "reload")
	if !h.d.Adopt(holder, Held{ID: first}) || !h.d.Annotate(holder, first, []byte("old"), 0) || string(h.d.Annotations(0)) != "new" {
		t.Errorf("the annotations are %q", h.d.Annotations(0))
	}
}

func TestFormatOfAnnotations(t *testing.T) {
	h := &harness{t: t}
	h.runAll("queue", "append", "consumer a", "commit", "deliver")
	r := &Report{Changes: []Change{{Partition: 1, Annotated: []*Annotated{{ID{Term: 2, Counter: 3}, []byte("x")}}}}}
	if got := hex.EncodeToString(r.AppendTo(nil)); got != "05"+"0101"+"010000000000"+"01"+"0002030178" {
		t.Errorf("the command is %s", got)
	}
	h.s.Apply(h.now, false, r, &h.fx)
	for _, want := range []string{"0102030178", ""} { // the page is deleted with its set
		got := "unchanged"
		h.s.Freeze()
		h.s.EncodePages(func(k, v []byte) {
			if hex.EncodeToString(k) == "6e"+"0000000000000001"+"0000000000000000" {
				got = hex.EncodeToString(v)
			}
		}, func() bool { return true })
		h.s.Drop(1)
		if got != want || h.s.AnnotationBytes() != 0 {
			t.Errorf("the page is %q, want %q; %d bytes outlast the set", got, want, h.s.AnnotationBytes())
		}
	}
}
