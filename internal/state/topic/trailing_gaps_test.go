package topic

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

func TestRemovedEnd(t *testing.T) {
	// Each letter appends one offset: a and b are records of two producers' transactions, A and B commit
	// them, x aborts that of a, and p is a plain record. A segment holds four offsets.
	for _, c := range []struct {
		log         string
		start, want record.Offset
	}{
		{"aaA", 3, 2},
		{"aaA", 2, 2},
		{"aAp", 3, 3},
		{"abAB", 4, 2},
		{"aAaax", 5, 1},
		{"apax", 4, 2},
		{"abxB", 4, 2},
		{"aaaAaAaAaA", 4, 3},
		{"aaaAaAaAaA", 8, 7},
		{"aaaAaAaAaA", 9, 9},
		{"aAaaaxaA", 4, 1},
	} {
		s, all := shardWith(t, 1, func(set *Settings) { set.SegmentBytes = 40 })
		s.startAccounting()
		p, cut := all[0], cutOfShard(s)
		for _, letter := range c.log {
			o := s.Append(1, 1, p, Batch{Offsets: 1, Size: 10, MaxTimestamp: 1}).Base
			producer := map[rune]int64{'a': 1, 'A': 1, 'x': 1, 'b': 2, 'B': 2}[letter]
			switch letter {
			case 'a', 'b':
				if err := s.Enlist(p, Transaction{Producer: producer}); err != nil {
					t.Fatal(err)
				}
				s.Wrote(p, producer, o)
			case 'A', 'B', 'x':
				s.End(1, p, producer, letter != 'x', o)
			}
			cut.whole(t)
		}
		if err := s.Apply(1, 1, &DeleteRecords{Partition: p.id, Before: c.start}, &Effects{}); err != nil {
			t.Fatal(err)
		}
		if got := p.RemovedEnd(); got != c.want {
			t.Errorf("%s from offset %d: the removed records end at %d, want %d", c.log, c.start, got, c.want)
		}
		cut.whole(t)
		checkShardPages(t, s)
	}
}
