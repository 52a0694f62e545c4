package immutable

import (
	"cmp"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// TestMapWithPoorHashes puts keys with few different hashes into the map.
func TestMapWithPoorHashes(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		hash := func(k int) uint64 { return uint64(k%5) | uint64(k%3)<<62 }
		var m Map[int, int]
		want := map[int]int{}
		versions := map[int]Map[int, int]{}
		for i := range rapid.IntRange(1, 80).Draw(rt, "steps") {
			k := rapid.IntRange(0, 40).Draw(rt, "key")
			if rapid.IntRange(0, 2).Draw(rt, "delete") == 0 {
				m = Delete(m, hash(k), k)
				delete(want, k)
			} else {
				m = Put(m, hash(k), k, i)
				want[k] = i
			}
			versions[m.Len()] = m
		}
		got := maps.Collect(m.All())
		if !maps.Equal(got, want) || m.Len() != len(want) {
			rt.Fatalf("%v (%d), want %v", got, m.Len(), want)
		}
		for k := range 41 {
			v, ok := m.Get(hash(k), k)
			if w, has := want[k]; ok != has || v != w {
				rt.Fatalf("key %d is %d %v, want %d", k, v, ok, w)
			}
		}
		for size, old := range versions {
			if n := len(maps.Collect(old.All())); n != size {
				rt.Fatalf("an old map of %d has %d", size, n)
			}
		}
	})
}

type number int

func (n number) Compare(o number) int { return cmp.Compare(n, o) }

// version is an earlier state of a set and its expected elements.
type version struct {
	set  Set[number]
	want []number
}

func (v *version) check(t *rapid.T) {
	if got := slices.Collect(v.set.All()); !slices.Equal(got, v.want) || v.set.Len() != len(v.want) {
		t.Fatalf("%d elements %v, want %v", v.set.Len(), got, v.want)
	}
	var paged []number
	v.set.Pages(func(page []number) {
		if n := len(page); n == 0 || n > maxPage {
			t.Fatalf("a page has %d elements", n)
		}
		paged = append(paged, page...)
	})
	if !slices.Equal(paged, v.want) {
		t.Fatalf("in pages there are %v, want %v", paged, v.want)
	}
	for i := 0; i < len(v.want); i += 1 + len(v.want)/7 {
		if got := v.set.At(i); got != v.want[i] {
			t.Fatalf("element %d is %d, want %d", i, got, v.want[i])
		}
	}
}

// TestSet randomly changes sets of up to a few thousand elements, singly or in bulk. Earlier
// versions must stay unchanged.
func TestSet(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		v := version{}
		var olds []version
		for range rapid.IntRange(1, 12).Draw(rt, "steps") {
			from, n := rapid.IntRange(0, 4000).Draw(rt, "from"), rapid.SampledFrom([]int{0, 1, 1, 2, 300, 2000}).Draw(rt, "count")
			step := rapid.IntRange(1, 3).Draw(rt, "step")
			var list []number
			for i := n - 1; i >= 0; i-- {
				list = append(list, number(from+i*step))
			}
			gone := func(e number) bool { return slices.Contains(list, e) }
			next := slices.DeleteFunc(slices.Clone(v.want), gone)
			if rapid.IntRange(0, 2).Draw(rt, "remove") > 0 {
				v.set = With(v.set, list...)
				next = append(next, list...)
				slices.Sort(next)
			} else {
				v.set = Without(v.set, list...)
			}
			v.want = next
			v.check(rt)
			e := number(rapid.IntRange(-1, 8001).Draw(rt, "sought"))
			i := seek(v.want, e)
			if got, ok := v.set.Seek(e); ok != (i < len(v.want)) || ok && got != v.want[i] {
				rt.Fatalf("at or after %d is %d %t, want element %d", e, got, ok, i)
			}
			olds = append(olds, v)
		}
		for i := range olds {
			olds[i].check(rt)
		}
	})
}

// BenchmarkSet adds and removes one element in sets of various sizes.
func BenchmarkSet(b *testing.B) {
	for _, n := range []int{1, 1000, 100_000} {
		var s Set[number]
		for i := range n {
			s = With(s, number(2*i))
		}
		b.Run(cmp.Or(map[int]string{1: "one", 1000: "thousand"}[n], "hundred thousand"), func(b *testing.B) {
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				e := number(2*(i%n) + 1)
				s = Without(With(s, e), e)
			}
		})
	}
}
