package topic

import (
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

func TestRemovedEnd(t *testing.T) {
	// Each letter appends one offset: a and b are records of two producers' transactions, A and B commit
	// them, x aborts that of a, and p is a plain record. A segment holds four offsets. A final ! logs the
	// offsets of the commit markers as gaps, and a final ? deletes with the number of markers right below the start.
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
		{"aAaAaA", 2, 2},
		{"aAaAaA!", 2, 1},
		{"aAaAaA!", 3, 3},
		{"aAaAaA?", 2, 1},
		{"pabABaAaA?", 5, 3},
		{"pabABaAaA!", 5, 3},
		{"pppbaABaAaA!", 7, 5},
	} {
		s, all := shardWith(t, 1, func(set *Settings) { set.SegmentBytes = 40 })
		s.startAccounting()
		p, cut := all[0], cutOfShard(s)
		letters, logsGaps := strings.CutSuffix(c.log, "!")
		letters, namesGaps := strings.CutSuffix(letters, "?")
		gaps := &Exclude{Partition: p.id, Through: record.Offset(len(letters))}
		for _, letter := range letters {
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
				gaps.Offsets = append(gaps.Offsets, o)
			}
			cut.whole(t)
		}
		commands := []ShardCommand{&DeleteRecords{Partition: p.id, Before: c.start}}
		if logsGaps { // the start is reached in two steps
			commands = []ShardCommand{gaps, &DeleteRecords{Partition: p.id, Before: c.start - 1}, commands[0]}
		}
		if namesGaps { // in two steps as well
			commands = []ShardCommand{deletionWithGaps(t, p, letters[:c.start-1]), deletionWithGaps(t, p, letters[:c.start])}
		}
		for _, command := range commands {
			if err := s.Apply(1, 1, command, &Effects{}); err != nil {
				t.Fatal(err)
			}
		}
		if got := p.RemovedEnd(); got != c.want {
			t.Errorf("%s from offset %d: the removed records end at %d, want %d", c.log, c.start, got, c.want)
		}
		cut.whole(t)
		checkShardPages(t, s)
	}
}

// deletionWithGaps returns the command that deletes the letters' offsets, after it was encoded and decoded.
func deletionWithGaps(t *testing.T, p *Partition, letters string) ShardCommand {
	t.Helper()
	markers := len(letters) - len(strings.TrimRight(letters, "AB"))
	command, err := DecodeShardCommand((&DeleteRecords{
		Partition: p.id,
		Before:    record.Offset(len(letters)),
		Gaps:      int64(markers),
	}).AppendTo(nil))
	if err != nil {
		t.Fatal(err)
	}
	return command
}
