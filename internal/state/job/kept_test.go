package job

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// The position of a PostgreSQL source with 500 tables changes only at its ends.
func TestCommitLeavesOutWhatIsUnchanged(t *testing.T) {
	var tables []byte
	for n := range 500 {
		tables = fmt.Appendf(tables, "public.table_of_the_application_%d %d", n, 16384+7*n)
	}
	s, logs, key := NewTasks(1), fakeLogs{}, Key{9, 0}
	apply := func(c TaskCommand) (size int, err error) {
		logged := c.AppendTo(nil)
		c, err = DecodeTaskCommand(logged)
		if err == nil {
			_, err = s.Apply(c, logs)
		}
		return len(logged), err
	}
	if _, err := apply(&Claim{Key: key, Revision: 1}); err != nil {
		t.Fatal(err)
	}
	random, previous := rand.New(rand.NewPCG(1, 2)), []byte(nil)
	for n := range uint64(200) {
		steady := n%10 != 0
		if at := random.IntN(len(tables)); !steady {
			tables = slices.Insert(tables, at, 'x')
		}
		position := fmt.Appendf(nil, "%d %s %d", random.Uint64()>>random.IntN(64), tables, random.Uint64()>>random.IntN(64))
		c := &Commit{Key: key, Epoch: 1, Sequence: n + 1}
		c.Position, c.Kept = Shorten(bytes.Clone(position), previous)
		size, err := apply(c)
		previous = position
		if err != nil || !bytes.Equal(s.tasks[key].Position, position) || steady && size > 100 {
			t.Fatalf("commit %d has %d bytes, keeps %+v, and must give its position: %v", n, size, c.Kept, err)
		}
	}
	if _, err := apply(&Commit{Key: key, Epoch: 1, Sequence: 201, Kept: Kept{From: 1, Length: len(previous)}}); !errors.Is(err, ErrFenced) {
		t.Errorf("a commit that keeps more than there is: %v", err)
	}
}
